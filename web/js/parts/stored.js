// What the views of stored probes and receivers have in common: a form that tests before it saves, and a list.
import { address, get, later } from '../api.js'
import { h } from '../dom.js'
import { name, span } from '../format.js'
import { change, remove } from './access.js'
import { button, field, onSubmit } from './controls.js'
import { probeLink } from './links.js'

/** @import { Content, Props } from '../dom.js' */
/** @import { Query } from '../api.js' */
/** @import { Answers, Page } from '../view.js' */

/**
 * A query that only an administrator of a broker with a monitor and a store gets an answer to.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const ifStored = (query) => ({ ...query, harmless: [403, 404, 409] })

/** Why there is no such answer. @param {Page} page */
export const notStored = (page) =>
  page.may('admin')
    ? h(
        'div.empty',
        h(
          'p',
          'This needs a broker with a data directory and a monitor. Add this to its configuration, and restart it:',
        ),
        h('pre', 'monitor:\n  self: true'),
        h('p', 'A monitor without a broker takes its probes and receivers from its file.'),
      )
    : h('p.empty', 'Only administrators add probes and receivers. Log in with a token of the role admin.')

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
 * A form that offers to save exactly the values that were tested. Each change needs a new test.
 *
 * @param {Page} page
 * @param {object} it
 * @param {string} it.what probe or receiver
 * @param {string} it.path
 * @param {string[]} it.taken names of the stored ones
 * @param {Content} it.fields
 * @param {(values: FormData) => Record<string, unknown>} it.body
 * @param {(answer: any) => boolean} it.passed
 * @param {(answer: any) => Content} it.result
 */
export function testedForm(page, { what, path, taken, fields, body, passed, result }) {
  const { trial, saved = 0 } = page.memory
  const replace = taken.includes(trial?.body.name)
  /** @param {FormData} values */
  async function test(values) {
    const own = { body: body(values), answer: undefined }
    page.remember({ trial: own })
    own.answer = await page.act('POST', `${path}/test`, own.body)
    if (page.memory.trial === own) page.remember({ trial: own.answer && own })
  }
  async function save() {
    page.remember({ trial: undefined }) // a double click acts once
    const done = await change(page, `The ${what} is saved.`, 'POST', path, { ...trial.body, replace })
    page.remember(done ? { saved: saved + 1, kind: undefined } : { trial })
  }
  return h(
    'div.test',
    h(
      'form',
      {
        key: saved,
        ariaLabel: `Add a ${what}`,
        submit: onSubmit(test),
        input: () => page.memory.trial && page.remember({ trial: undefined }),
      },
      fields,
      h(
        'div.wide.buttons',
        { key: 'buttons' },
        h('button', { class: trial ? '' : 'main', disabled: Boolean(trial && !trial.answer) }, 'Test'),
        trial?.answer
          ? button(
              `${replace ? `Replace the stored ${what}` : 'Save'}${passed(trial.answer) ? '' : ' anyway'}`,
              save,
              { class: 'main' },
            )
          : h('span.soft', { role: 'status' }, trial ? 'Testing…' : 'You can save it after a test.'),
      ),
    ),
    trial?.answer && result(trial.answer),
  )
}

/** @param {Page} page @param {string} what @param {string} effect @param {string} path */
export const removeButton = (page, what, effect, path) =>
  button('Remove…', () => remove(page, { what, effect, path }), { class: 'danger' })

/** @param {Page} page @param {string} probe */
export const removeProbe = (page, probe) =>
  removeButton(
    page,
    `the probe ${name(probe)}`,
    'It stops, and its alerts end. Its history stays.',
    address('/monitor/stored-probes/{probe}', { probe }),
  )

/** The queries whose answers watching takes. */
export const watchingNeeds = () => ({
  storedProbes: later(get('/monitor/stored-probes')),
  receivers: later(get('/monitor/receivers')),
})

/**
 * The probe that watches the device of a stored user, or a button that adds it.
 *
 * @param {string} user
 * @param {Partial<Answers<ReturnType<typeof watchingNeeds>>>} answers
 * @param {Page} page
 */
export function watching(user, { storedProbes, receivers }, page) {
  if (!storedProbes) return undefined
  const it = storedProbes.items.find(({ device }) => device === user)
  const watch = () =>
    change(page, `${name(user)} is watched.`, 'POST', '/monitor/stored-probes/device', { user })
  if (!it) return h('p.after', button('Watch this device', watch))
  return h(
    'p.after',
    'The probe ',
    probeLink(page, it.probe),
    it.unused
      ? [' does not run: ', h('span.name', name(it.unused, 300))]
      : [
          it.kind === 'online' ? ' alerts unless a retained message on ' : ' alerts when ',
          h('code.name', name(it.subscribe ?? '')),
          it.kind === 'online' ? ' says online' : ` is silent for ${span((it.silent_ms ?? 0) / 1000)}`,
        ],
    '. ',
    receivers?.items.length === 0 && [
      h('a', { href: page.link('receivers') }, 'Add a receiver'),
      ' to be told.',
    ],
  )
}
