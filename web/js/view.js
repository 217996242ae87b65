// What a view is, and what it may use. See now.js for an example.

/** @import { Content } from './dom.js' */
/** @import { Query, Params } from './api.js' */

/**
 * What the frame gives to a view.
 *
 * @typedef {object} Page
 * @property {URLSearchParams} at parameters in the address: filters, the period, the chosen item
 * @property {Date} now the server's time; the view is drawn again at least every 10 seconds
 * @property {Record<string, any>} memory what the view keeps while it is open, and that is not worth an address
 * @property {(view: string, params?: Params) => string} link address of a view
 * @property {(params: Params) => void} choose changes parameters of this view in the address
 * @property {(what: 'broker' | 'monitor' | 'cluster' | 'stored_users') => boolean} has whether the program runs this
 * @property {(role: 'read' | 'operate' | 'admin') => boolean} may whether the visitor has this role; a button that needs it is left out otherwise
 * @property {() => void} draw draws the view again, after a change of memory
 * @property {(values: Record<string, any>) => void} remember changes the memory, and draws the view again
 * @property {<T = any>(method: string, path: string, body?: unknown, grows?: (value: T) => void) => Promise<T | undefined>} act sends a request; an error is shown, under its field if the form has it, and the result is then undefined; grows gets what is known before the answer is complete
 * @property {(text: string) => void} say shows for a moment what was done
 */

/**
 * @template {Record<string, Query<any>>} Q
 * @typedef {{ [K in keyof Q]: NonNullable<Q[K]> extends Query<infer T> ? T : never }} Answers
 */

/**
 * Checks the types of a view. `needs` names the queries whose answers `draw` gets. Each change of an answer draws the
 * view again, so draw only describes what there is to see.
 *
 * @template {Record<string, Query<any>>} Q
 * @param {object} it
 * @param {string} it.title for the window
 * @param {true | string[]} [it.style] true if css/NAME.css belongs to the view, or the names of several
 * @param {(at: URLSearchParams, memory: Record<string, any>) => Q} it.needs
 * @param {(answers: Answers<Q>, page: Page) => Content} it.draw
 */
export const view = (it) => it

/** @typedef {ReturnType<typeof view>} View */
