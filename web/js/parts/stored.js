// What the views of stored probes and receivers have in common: a form that tests before it saves, and a list.
import { address } from '../api.js'
import { Description, h } from '../dom.js'
import { name } from '../format.js'
import { change, leavesStatusPage, remove } from './access.js'
import { button, field, onSubmit } from './controls.js'

/** @import { Content, Props } from '../dom.js' */
/** @import { Query } from '../api.js' */
/** @import { Page } from '../view.js' */

/**
 * Marks a query for stored probes or receivers. The view gets undefined unless the visitor is an administrator and
 * the broker has both a monitor and a store.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const ifStored = (query) => ({ ...query, harmless: [403, 404, 409] })

/** Explains why stored probes and receivers are unavailable. @param {Page} page */
export const notStored = (page) =>
  page.may('admin')
    ? h(
        'p.empty',
        'Storing probes and receivers requires a broker with a data directory and a monitor. ',
        page.has('monitor')
          ? 'This monitor reads them from its configuration file.'
          : ['Start the broker with ', h('code', '--monitor-self'), ' to enable the monitor.'],
      )
    : h('p.empty', 'Only administrators can add probes and receivers. Log in with an admin token.')

/** A text field. @param {string} key @param {string} label @param {Props} [props] */
export const input = (key, label, props) =>
  field(
    label,
    h('input', { name: key, autocomplete: 'off', autocapitalize: 'none', spellcheck: false, ...props }),
  )

/** @param {string} key @param {string} label @param {Props} [props] */
export const secretInput = (key, label, props) =>
  input(key, label, { type: 'password', autocomplete: 'new-password', ...props })

/**
 * A stored entry that a form edits.
 *
 * @typedef {object} Edit
 * @property {{ name: string } & Record<string, unknown>} values the parameters that would store it again, without secrets
 * @property {string[]} [secrets] the parameters whose values the API does not show; a form should have a field for each
 */

/**
 * Returns the entry that the form edits. It follows the stored entry until the visitor uses the form, and then stays as
 * it was, so that a change by someone else neither alters the form nor is overwritten.
 *
 * @template {{ revision?: number }} T
 * @param {Page} page
 * @param {T | undefined} stored the entry that the URL parameter `edit` names
 * @returns {T | undefined}
 */
export function editedEntry({ at, memory }, stored) {
  const wanted = at.get('edit')
  if (memory.editing?.wanted !== wanted || !memory.editing.isUsed)
    memory.editing = stored && { wanted, entry: stored }
  if (memory.editing) memory.editing.isOutdated = memory.editing.entry.revision !== stored?.revision
  return memory.editing?.entry
}

/**
 * A form that offers to save exactly the values that were tested. Each change needs a new test.
 *
 * With `edit`, the form is prefilled, asks for the secrets again, and replaces the entry. Stored values without a
 * field are kept, unless page.memory.kind selects another kind; the form then warns that they will be removed.
 *
 * @param {Page} page
 * @param {object} it
 * @param {string} it.what such as probe or receiver
 * @param {string} it.path
 * @param {string[]} it.taken the names of the entries already stored
 * @param {Edit} [it.edit] describes the result of editedEntry
 * @param {Content} it.fields each is named like its parameter
 * @param {(values: FormData) => Record<string, unknown>} it.body
 * @param {(body: Record<string, any>) => Record<string, any>[]} [it.split] adds further entries to test and save with it
 * @param {(answer: any) => boolean} it.passed
 * @param {(answer: any) => Content} it.result
 * @param {() => void} [it.then] is called after saving, and after an edit is cancelled
 */
export function testedForm(page, it) {
  const { what, path, taken, edit, fields, body, split = (one) => [one], passed, result, then } = it
  const { saved = 0, editing } = page.memory
  const revision = editing?.entry.revision
  const key = JSON.stringify([saved, edit?.values.name, revision])
  const trial = page.memory.trial?.key === key ? page.memory.trial : undefined
  const replace = Boolean(edit) || taken.includes(trial?.body.name)
  /** @type {Set<string>} */
  const shown = new Set()
  const content = edit ? filled(fields, edit, shown) : fields
  const unshown = Object.entries(edit?.values ?? {}).filter(
    ([name, value]) => value !== undefined && !shown.has(name),
  )
  const sameKind = (page.memory.kind ?? edit?.values.kind) === edit?.values.kind
  const lost = [...(sameKind ? [] : unshown.map(([name]) => name)), ...(edit?.secrets ?? [])].filter(
    (name) => !shown.has(name),
  )
  /** @param {FormData} values */
  async function test(values) {
    if (editing) editing.isUsed = true
    const kept = sameKind && Object.fromEntries(unshown)
    const { promise: discarded, resolve: discard } = Promise.withResolvers()
    const own = { key, body: { ...kept, ...body(values) }, answer: undefined, discard }
    page.remember({ trial: own })
    own.answer = await Promise.race([testAll(split(own.body)), discarded])
    if (page.memory.trial === own) page.remember({ trial: own.answer && own })
  }
  /** Returns the first answer that has not passed, or else that of the first entry. @param {unknown[]} entries */
  async function testAll(entries) {
    let first
    for (const entry of entries) {
      const answer = await page.act('POST', `${path}/test`, entry)
      if (!answer || !passed(answer)) return answer
      first ??= answer
    }
    return first
  }
  /** The changed values can be tested at once, even if the last test is still waiting for its timeout. */
  function noteInput() {
    if (editing) editing.isUsed = true
    if (!page.memory.trial) return
    page.memory.trial.discard()
    page.remember({ trial: undefined })
  }
  const reset = () =>
    page.remember({ trial: undefined, saved: saved + 1, kind: undefined, editing: undefined })
  function leave() {
    reset()
    if (edit) page.choose({ edit: undefined })
    then?.()
  }
  async function save() {
    const [main, ...further] = split(trial.body)
    const all = [
      { ...main, replace, revision },
      ...further.map((one) => ({ ...one, replace: taken.includes(one.name) })),
    ]
    for (const entry of all) if (!(await change(page, `Saved the ${what}.`, 'POST', path, entry))) return
    leave()
  }
  const saving = replace && !edit ? `Replace the stored ${what}` : 'Save'
  return h(
    'div.test',
    h(
      'form',
      {
        key,
        ariaLabel: edit ? `Edit the ${what}` : `Add a ${what}`,
        made: edit && focusFirstField,
        submit: onSubmit(test),
        input: noteInput,
      },
      content,
      lost.length > 0 &&
        h('p.wide.warn', { key: 'lost' }, `Saving removes these settings: ${lost.join(', ')}.`),
      editing?.isOutdated && outdated(what, reset),
      h(
        'div.wide.buttons',
        { key: 'buttons' },
        h('button', { class: trial ? '' : 'main' }, 'Test'),
        trial?.answer &&
          button(`${saving}${passed(trial.answer) || editing?.isOutdated ? '' : ' anyway'}`, save, {
            key: 'save',
            class: 'main',
          }),
        edit && button('Cancel', leave, { key: 'cancel' }),
        !trial?.answer &&
          h('span.soft', { role: 'status' }, trial ? 'Testing…' : 'Run a test before saving.'),
      ),
    ),
    trial?.answer && result(trial.answer),
  )
}

/** @param {string} what @param {() => void} reset */
const outdated = (what, reset) =>
  h(
    'div.wide.caution',
    { key: 'outdated', role: 'alert' },
    h('p', `Someone else has changed or removed this ${what} meanwhile, so your edit cannot be saved.`),
    button('Discard my edit and reload', reset),
  )

/** @param {HTMLFormElement} form is not in the document yet */
const focusFirstField = (form) =>
  queueMicrotask(() => {
    const first = form.querySelector('select, input:not([readonly])')
    if (first instanceof HTMLElement) first.focus()
  })

/**
 * Returns a copy of the form fields, prefilled with the values of the entry being edited.
 *
 * @param {Content} content
 * @param {Edit} edit
 * @param {Set<string>} shown gets the names of the fields
 * @returns {Content}
 */
function filled(content, edit, shown) {
  if (Array.isArray(content)) return content.map((it) => filled(it, edit, shown))
  if (!(content instanceof Description)) return content
  const { tag, props } = content
  if (typeof props.name !== 'string') {
    const inner = content.content.map((it) => filled(it, edit, shown))
    return new Description(tag, props, inner, content.svg)
  }
  shown.add(props.name)
  const value = edit.values[props.name]
  if (edit.secrets?.includes(props.name)) {
    const note = `The stored value is hidden. Enter it again${props.required ? '' : ', or it will be removed'}.`
    return [content, h('small.soft', note)]
  }
  if (value === undefined) return content
  const text = Array.isArray(value) ? value.join(tag === 'textarea' ? '\n' : ', ') : String(value)
  const preset =
    props.type === 'checkbox' || props.type === 'radio'
      ? { checked: props.type === 'radio' ? props.value === text : Boolean(value) }
      : { value: props.value ?? text, readOnly: props.name === 'name' || props.readOnly }
  return new Description(tag, { ...props, ...preset }, content.content, false)
}

/** A duration as the API takes it. @param {number | undefined} ms */
export function durationParam(ms) {
  if (!ms) return undefined
  const units = { h: 3600_000, m: 60_000, s: 1000 }
  const [unit, size] = Object.entries(units).find(([, size]) => ms % size === 0) ?? ['ms', 1]
  return `${ms / size}${unit}`
}

/**
 * A button that loads a stored entry into the form, by setting the URL parameter `edit`.
 *
 * @param {Page} page
 * @param {string} entry
 */
export const editButton = (page, entry) =>
  button('Edit', () => {
    page.remember({ kind: undefined })
    page.choose({ edit: entry })
  })

/** @param {Page} page @param {string} what @param {string} effect @param {string} path @param {() => void} [then] */
export const removeButton = (page, what, effect, path, then) =>
  button('Remove…', () => remove(page, { what, effect, path, then }), { class: 'danger' })

/** @param {Page} page @param {{ probe: string, public?: string }} it @param {() => void} [then] */
export const removeProbe = (page, it, then) =>
  removeButton(
    page,
    `the probe ${name(it.probe)}`,
    `The probe stops and its alerts are cleared. Its history is kept.${leavesStatusPage(it)}`,
    address('/monitor/stored-probes/{probe}', { probe: it.probe }),
    then,
  )
