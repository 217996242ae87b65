import { h } from '../dom.js'

/** @import { Content } from '../dom.js' */
/** @typedef {{ path?: [string, string][], lead?: Content, actions?: Content }} More path: links to the views above */

/**
 * The header of a view: breadcrumbs, title, action buttons and a line of introduction.
 *
 * @param {Content} title
 * @param {More} [more]
 */
export const head = (title, more) => header(h('h1.name', title), more)

/**
 * The header of a view that is a tab. It has a subheading, because the shell already shows the main title.
 *
 * @param {Content} sentence a summary of the current state; may be empty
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
        { ariaLabel: 'Breadcrumb' },
        path.map(([text, href]) => h('a', { href }, text)),
      ),
    title,
    actions && h('div.actions', actions),
    lead && h('p.lead', lead),
  )

/** A part of a view with its heading. @param {Content} title @param {Content[]} content */
export const section = (title, ...content) => h('section', h('h2', title), content)

/**
 * A group of radio buttons, such as for choosing the period.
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
