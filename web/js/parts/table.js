import { h } from '../dom.js'

/** @import { Content, Description, Props } from '../dom.js' */

/**
 * A table with a row for each item.
 *
 * @template T
 * @param {string} kind its class
 * @param {Content[]} columns see tableHead
 * @param {T[]} items
 * @param {(item: T) => Content} row
 */
export const table = (kind, columns, items, row) =>
  h('table.rows', { class: kind }, tableHead(columns), h('tbody', items.map(row)))

/** A table whose columns need no headings. @template T @param {T[]} items @param {(item: T) => Content} row */
export const plainTable = (items, row) => h('table.rows', h('tbody', items.map(row)))

/** @param {Content[]} columns for each a text, or its whole cell */
export function tableHead(columns) {
  const cells = columns.map((it) => (typeof it === 'string' ? column(it) : it))
  return h('thead', h('tr', cells))
}

/** The heading of a column. @param {Content} title @param {string} [kind] its classes */
export const column = (title, kind) => h('th', { scope: 'col', class: kind }, title)

/** A row whose first cell names it. @param {Props} props @param {Content} title @param {Content[]} cells the others */
export const tableRow = (props, title, ...cells) => h('tr', props, h('th', { scope: 'row' }, title), cells)

/** Lets a wide table scroll, also with the keyboard. @param {string} label @param {Description} content */
export const scrolling = (label, content) =>
  h('div.scroll', { tabIndex: 0, role: 'region', ariaLabel: label }, content)
