/** The page of app.ts in Vue. The pages' policy forbids compiling templates, so it has render functions. */
import { createApp, defineComponent, h, onErrorCaptured, reactive, shallowRef, toRef } from 'vue';
import * as hooks from '../../../src/app/vue/index.ts';
import { install } from './app.ts';
import { tasks, titlesOf } from './tasks.ts';
import { Form } from './vue-form.ts';

install((target, first, openStore) => {
  const state = reactive({ ...first });

  const List = defineComponent(() => {
    const rows = hooks.useQuery(tasks, () => ({ where: { done: state.done }, serverRows: state.serverRows }));
    const isOpen = hooks.useIsOpen();
    return () => [h('p', { id: 'titles' }, titlesOf(rows.value)), isOpen.value && h(Details)];
  });

  const Details = defineComponent(() => {
    const id = toRef(state, 'id');
    const { insert } = hooks.useCollection(tasks);
    const space = hooks.useSpace();
    const ids = hooks.useQueryIds(tasks);
    // No getter: only the function reads the state.
    const above = hooks.useCount(tasks, { where: (row) => row.amount > state.floor });
    const [sum, row, unsent] = [hooks.useSum(tasks, 'amount'), hooks.useRow(tasks, id), hooks.useIsUnsent(tasks, id)];
    const [status, catchUp, saved] = [hooks.useStatus(), hooks.useCatchUp(), hooks.useIsSaved()];
    const update = hooks.useUpdateRequired();
    const field = (name: keyof typeof tasks.fields) => hooks.useField(tasks, id, name);
    const [title, amount, done, size] = [field('title'), field('amount'), field('done'), field('size')];
    const texts = () => ({
      space: space.name,
      ids: ids.value.join(),
      above: above.value,
      sum: sum.value,
      row: row.value?.title ?? 'none',
      unsent: unsent.value,
      loading: status.value.isLoading,
      state: catchUp.value.state,
      saved: saved.value,
      update: update.value?.reason ?? 'none',
      issue: title.issue ?? '',
    });
    return () => [
      ...Object.entries(texts()).map(([name, text]) => h('p', { id: name }, String(text))),
      h('input', { id: 'title', ...title.props }),
      h('input', { id: 'amount', type: 'number', ...amount.props }),
      h('input', { id: 'done', type: 'checkbox', ...done.props }),
      h('select', { id: 'size', ...size.props }, [h('option', 'large'), h('option', 'small')]),
      h('button', { id: 'add', onClick: () => void insert({ id: 'new', title: 'New' }) }),
      h('button', { id: 'reset', onClick: title.reset }),
    ];
  });

  const app = createApp(
    defineComponent(() => {
      const error = shallowRef<Error>();
      onErrorCaptured((caught) => ((error.value = caught), false));
      return () => {
        if (error.value) return h('p', { id: 'error' }, error.value.message);
        const rendersEarly = state.serverRows !== undefined;
        return h(
          hooks.StoreProvider,
          { key: state.visit, store: () => openStore(), notice: state.notice ?? true, rendersEarly },
          () => h(hooks.SpaceProvider, { name: state.space, rendersEarly }, () => h(state.isForm ? Form : List)),
        );
      };
    }),
  );
  app.config.warnHandler = (text) => console.error(text);
  app.mount(target);
  return { set: (changes) => void Object.assign(state, changes), unmount: () => app.unmount() };
});
