import { h } from '../dom.js'

/** @import { Content } from '../dom.js' */
/** @typedef {{ path?: [string, string][], lead?: Content, actions?: Content }} More path: links to the views above */

/**
 * The top of a view: where one is, its name, what can be done, and one line about it.
 *
 * @param {Content} title
 * @param {More} [more]
 */
export const head = (title, more) => header(h('h1.name', title), more)

/**
 * The top of a view that is a tab. The frame has drawn the title of the destination above it.
 *
 * @param {Content} sentence how things are; it may be empty
 * @param {More} [more]
 */
export const tabHead = (sentence, more) => header(sentence && h('h2.name', sentence), more)

/** @param {Content} title @param {More} [more] */
const header = (title, { path, lead, actions } = {}) =>
  h(
    'header.head',
    path &&
      h(
        'nav.path',
        { ariaLabel: 'Where this is' },
        path.map(([text, href]) => h('a', { href }, text)),
      ),
    title,
    actions && h('div.actions', actions),
    lead && h('p.lead', lead),
  )

/** A part of a view with its heading. @param {Content} title @param {Content[]} content */
export const section = (title, ...content) => h('section', h('h2', title), content)

/**
 * A choice of one word, such as the period.
 *
 * @param {string} label for screen readers
 * @param {string} chosen
 * @param {string[]} all
 * @param {(value: string) => void} choose
 */
export const options = (label, chosen, all, choose) =>
  h(
    'fieldset.options',
    h('legend.unseen', label),
    all.map((value) =>
      h(
        'label',
        { key: value },
        h('input', { type: 'radio', name: label, checked: value === chosen, change: () => choose(value) }),
        value,
      ),
    ),
  )
