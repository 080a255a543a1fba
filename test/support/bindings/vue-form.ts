/** The form of e2e/browser/forms.test.ts in Vue. `model` is what a template's `v-model` compiles to. */
import { defineComponent, h, vModelDynamic, type VNode, withDirectives } from 'vue';
import { type Field, useCollection, useField, useLive, useQuery, useQueryIds } from '../../../src/app/vue/index.ts';
import { cards, FIELDS, LISTS, people, TAGS } from './cards.ts';

const model = (tag: string, props: object, owner: object, key = 'value'): VNode =>
  withDirectives(h(tag, { ...props, 'onUpdate:modelValue': (value: unknown) => Reflect.set(owner, key, value) }), [
    [vModelDynamic, Reflect.get(owner, key)],
  ]);

const Item = defineComponent(
  (props: { id: string }) => {
    const title = useField(cards, () => props.id, 'title');
    return () => h('input', { name: props.id, ...title.props });
  },
  { props: ['id'] },
);

const Owners = defineComponent(() => {
  const ids = useQueryIds(people);
  return () => ids.value.map((id) => h('option', { key: id }, id));
});

export const Form = defineComponent(() => {
  const all = FIELDS.map((name) => [name, useField(cards, 'a', name)] as const);
  const fields = Object.fromEntries(all) as Record<(typeof FIELDS)[number], Field<unknown>>;
  const { title, note, isUrgent, size, tags, days, due, start, votes, hours, owner, address } = fields;
  const [found, sorted] = [useQuery(cards, LISTS.found), useQueryIds(cards, LISTS.sorted)];
  const paged = useLive(useCollection(cards).page(LISTS.paged));
  const lists = () => ({
    found: found.value.map(({ id }) => id),
    sorted: sorted.value,
    paged: paged.value.rows.map(({ id }) => id),
  });
  const onSubmit = (event: Event): void => (event.preventDefault(), (event.target as HTMLFormElement).reset());
  return () => [
    h('form', { onSubmit }, [
      h('input', { id: 'title', ...title.props }),
      model('textarea', { id: 'note' }, note),
      h('input', { id: 'isUrgent', type: 'checkbox', ...isUrgent.props }),
      [1, 2].map((n) => h('input', { id: `size${n}`, type: 'radio', ...size.option(n) })),
      // Vue sets these two only when their value changes.
      model('input', { id: 'isUrgentModel', type: 'checkbox' }, isUrgent),
      model('input', { id: 'sizeModel', type: 'radio', value: 1 }, size),
      TAGS.map((tag) => model('input', { id: tag, type: 'checkbox', value: tag }, tags)),
      h('select', { id: 'days', multiple: true, ...days.props }, [h('option', '1'), h('option', '2')]),
      h('input', { id: 'due', type: 'date', ...due.props }),
      h('input', { id: 'start', type: 'datetime-local', ...start.props }),
      h('input', { id: 'votes', type: 'number', ...votes.props }),
      model('input', { id: 'hours', type: 'number' }, hours),
      h('select', { id: 'owner', ...owner.props }, h(Owners)),
      address.value !== undefined && model('input', { id: 'city' }, address.value as object, 'city'),
      h('button', { id: 'cancel', type: 'reset' }),
      h('button', { id: 'save' }),
    ]),
    h('p', { id: 'issues' }, all.flatMap(([, { issue }]) => issue ?? []).join()),
    ...Object.entries(lists()).map(([name, ids]) =>
      h(
        'div',
        { id: name },
        ids.map((id) => h(Item, { key: id, id })),
      ),
    ),
  ];
});
