/**
 * Makes a `v-model` radio button or checkbox show its value again after a form's reset. Vue checks those only when the value
 * changes, so rendering again is not enough.
 */
import { getCurrentInstance, isVNode, onMounted, onUnmounted, type VNode } from 'vue';
import { onFormReset } from '../binding/form-reset.ts';

/** Covers the controls in and below the calling component. */
export function useModelReset(): void {
  const instance = getCurrentInstance();
  if (instance === null || covered.has(instance)) return;
  covered.add(instance);
  let stop: (() => void) | undefined;
  onMounted(() => (stop = onFormReset((form) => recheck(instance.subTree, form))));
  onUnmounted(() => stop?.());
}

const covered = new WeakSet<object>();

function recheck(node: VNode, form: HTMLFormElement): void {
  const element = node.el as HTMLInputElement | null;
  const isModel = node.type === 'input' && node.props?.['onUpdate:modelValue'] !== undefined;
  if (isModel && element?.form === form && (element.type === 'radio' || element.type === 'checkbox'))
    for (const binding of node.dirs ?? [])
      binding.dir.beforeUpdate?.(element, { ...binding, oldValue: {} }, node, node);
  const children = node.component === null ? node.children : [node.component.subTree];
  if (Array.isArray(children)) for (const child of children) if (isVNode(child)) recheck(child, form);
}
