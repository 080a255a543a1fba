<script>
import * as hooks from '../../../src/app/svelte/index.ts';
import { tasks } from './tasks.ts';

const { id, floor } = $props();
const { insert } = hooks.useCollection(tasks);
const space = hooks.useSpace();
const ids = hooks.useQueryIds(tasks);
// No getter: only the function reads the state.
const above = hooks.useCount(tasks, { where: (row) => row.amount > floor });
const sum = hooks.useSum(tasks, 'amount');
const row = hooks.useRow(tasks, () => id);
const unsent = hooks.useIsUnsent(tasks, () => id);
const [status, catchUp, saved] = [hooks.useStatus(), hooks.useCatchUp(), hooks.useIsSaved()];
const update = hooks.useUpdateRequired();
const [title, amount, done, size] = ['title', 'amount', 'done', 'size'].map((name) =>
  hooks.useField(tasks, () => id, name),
);
</script>

<p id="space">{space.name}</p>
<p id="ids">{ids.current.join()}</p>
<p id="above">{above.current}</p>
<p id="sum">{sum.current}</p>
<p id="row">{row.current?.title ?? 'none'}</p>
<p id="unsent">{unsent.current}</p>
<p id="loading">{status.current.isLoading}</p>
<p id="state">{catchUp.current.state}</p>
<p id="saved">{saved.current}</p>
<p id="update">{update.current?.reason ?? 'none'}</p>
<p id="issue">{title.issue}</p>
<input id="title" {@attach title.input} />
<input id="amount" type="number" {@attach amount.input} />
<input id="done" type="checkbox" {@attach done.input} />
<select id="size" {@attach size.input}><option>large</option><option>small</option></select>
<button id="add" onclick={() => insert({ id: 'new', title: 'New' })}>Add</button>
<button id="reset" onclick={title.reset}>Reset</button>
