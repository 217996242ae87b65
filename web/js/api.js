// The only module that speaks to the API. Its types come from openapi.json: `npm run types` writes openapi.d.ts.
import { parseJSON } from './format.js'
import { readPieces } from './stream.js'

/** @import { paths } from './openapi.d.ts' */

/**
 * The answer of a GET operation.
 *
 * @template {keyof paths} P
 * @typedef {paths[P] extends { get: { responses: { 200: { content: { 'application/json': infer A } } } } } ? A : never} Answer
 */

/** @typedef {{ status: number, title?: string, detail: string, hint?: string, field?: string }} Problem */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Params */

/**
 * A GET request whose answer a view shows. The page asks again whenever the answer may have changed.
 *
 * @template T
 * @typedef {{ path: string, optional: boolean, later?: boolean, harmless?: number[], answer?: T }} Query
 */

/**
 * A query of a view: get('/clients', { match: 'a*' }). Parameters in the path are named like the others. A parameter
 * that is undefined, null or empty is left out.
 *
 * @template {keyof paths} P
 * @param {P} path
 * @param {Params} [params]
 * @returns {Query<Answer<P>>}
 */
export const get = (path, params = {}) => ({ path: address(path, params), optional: false })

/**
 * A query that may fail, for example because there is no monitor. The view then gets undefined.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const maybe = (query) => ({ path: query.path, optional: true })

/**
 * A query for something that may not exist. The view then gets undefined. It shows any other error instead of the view.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const ifExists = (query) => ({ ...query, harmless: [404] })

/**
 * A query that needs a higher role than the visitor may have, or a part of the program that may be turned off. The view
 * then gets undefined.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const ifAvailable = (query) => ({ ...query, harmless: [403, 409] })

/**
 * A query that the view does not wait for: it gets undefined until there is an answer, and if there is an error.
 *
 * @template T
 * @param {Query<T>} query
 * @returns {Query<T | undefined>}
 */
export const later = (query) => ({ ...query, optional: true, later: true })

/** @param {string} path @param {Params} params */
export function address(path, params) {
  const rest = new URLSearchParams()
  let filled = path
  for (const [key, value] of Object.entries(params)) {
    const within = path.includes(`{${key}}`)
    // In a path these mean folders, however they are encoded. The API then takes the parameter from the query.
    const folder = value === '.' || value === '..' || value === '/'
    if (within) filled = filled.replace(`{${key}}`, () => (folder ? '-' : encodeURIComponent(String(value))))
    if (within ? folder : (value ?? '') !== '') rest.set(key, String(value))
  }
  return rest.size ? `${filled}?${rest}` : filled
}

/** The parameters for a period. @param {number} from in milliseconds @param {number} to */
export const between = (from, to) => ({ from: new Date(from).toISOString(), to: new Date(to).toISOString() })

/** Where the API is, also behind a proxy that serves the page in a folder. */
export const base = new URL('api/v1', document.baseURI).href

const storageKey = 'myelin-token'
export const token = {
  get: () => localStorage.getItem(storageKey) ?? '',
  /** @param {string} value */
  set: (value) => (value ? localStorage.setItem(storageKey, value) : localStorage.removeItem(storageKey)),
}

/** How far the server's clock is ahead of the browser's, in milliseconds. */
let ahead = 0
/** The server's time, now or at a time of the browser's clock. Ages are computed with it. */
export const now = (at = Date.now()) => new Date(at + ahead)

/**
 * Sends a request with the visitor's token. It throws a Problem if the answer is an error, with status 0 if there is none.
 *
 * @param {string} path with parameters
 * @param {RequestInit} [init]
 */
export async function request(path, init) {
  const headers = {
    ...init?.headers,
    ...(token.get() && { 'myelin-authorization': `Bearer ${token.get()}` }),
  }
  const answer = await fetch(base + path, { ...init, headers }).catch(() => {
    throw problem(0, 'Myelin does not answer.', 'Is it running, and does the network work?')
  })
  const date = Date.parse(answer.headers.get('date') ?? '')
  ahead = Math.abs(date - Date.now()) > 2000 ? date - Date.now() : 0
  if (answer.ok) return answer
  const details = await answer.json().catch(() => undefined)
  throw { ...problem(answer.status, `The answer was ${answer.status} ${answer.statusText}.`), ...details }
}

/**
 * Sends and receives JSON. It throws a Problem as request does.
 *
 * @param {string} method
 * @param {string} path with parameters
 * @param {unknown} [body]
 * @param {(value: any) => void} [grows] gets what is known before the answer is complete, if the operation can say it
 * @returns {Promise<any>}
 */
export async function send(method, path, body, grows) {
  /** @type {Record<string, string>} */
  const headers = { accept: grows ? 'application/jsonl, application/json' : 'application/json' }
  if (body !== undefined) headers['content-type'] = 'application/json'
  const answer = await request(path, { method, headers, body: JSON.stringify(body) })
  return parseJSON(await (grows ? lastLine(answer, grows) : answer.text()))
}

/**
 * Reads an answer that has a line for each change.
 *
 * @param {Response} answer
 * @param {(value: any) => void} grows
 */
async function lastLine(answer, grows) {
  let last = ''
  const rest = await readPieces(answer, '\n', (lines) => {
    for (const line of lines) grows(JSON.parse((last = line)))
  }).catch(() => {
    throw problem(0, 'The connection broke before the answer was complete.')
  })
  return rest || last
}

/**
 * @param {number} status
 * @param {string} detail
 * @param {string} [hint]
 * @returns {Problem}
 */
export const problem = (status, detail, hint) => ({ status, detail, hint })

/** A problem with its hint, as one text. @param {Problem} it */
export const explain = ({ detail, hint }) => (hint ? `${detail.replace(/[^.?]$/, '$&;')} ${hint}` : detail)
