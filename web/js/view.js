// What a view is, and what it may use. See now.js for an example.

/** @import { Content } from './dom.js' */
/** @import { Query, Params, Problem } from './api.js' */

/**
 * The state and services that the application shell passes to a view.
 *
 * @typedef {object} Page
 * @property {URLSearchParams} at parameters in the address: filters, the period, the chosen item
 * @property {Date} now the server's time; the view is drawn again at least every 10 seconds
 * @property {Record<string, any>} memory state that lasts while the view is open, and is not in the URL
 * @property {(view: string, params?: Params) => string} link address of a view
 * @property {(params: Params) => void} choose changes parameters of this view in the address
 * @property {(what: 'broker' | 'monitor' | 'cluster' | 'stored_users' | 'status_page') => boolean} has whether this feature is running
 * @property {(role: 'read' | 'operate' | 'admin') => boolean} may whether the visitor has this role; a button that needs it is left out otherwise
 * @property {() => void} draw draws the view again, after a change of memory
 * @property {(values: Record<string, any>) => void} remember changes the memory, and draws the view again
 * @property {<T = any>(method: string, path: string, body?: unknown, grows?: (value: T) => void, signal?: AbortSignal) => Promise<T | undefined>} act sends a request; an error is shown, under its field if the form has it, and the result is then undefined; grows gets what is known before the answer is complete, and signal stops the operation
 * @property {(problem: Problem) => void} report shows the error of a request that was not sent with act
 * @property {(text: string) => void} say shows a brief notice
 */

/**
 * @template {Record<string, Query<any>>} Q
 * @typedef {{ [K in keyof Q]: NonNullable<Q[K]> extends Query<infer T> ? T : never }} Answers
 */

/**
 * Declares a view; the function exists only for type checking. `needs` returns the queries whose answers `draw`
 * receives. `draw` runs whenever an answer changes, so it should only describe the content.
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
