// The only module that speaks to the API. Its types come from openapi.json: `npm run types` writes openapi.d.ts.
import { parseJSON } from './format.js'
import { isProblem, readPieces, typeOf } from './stream.js'

/** @import { paths } from './openapi.d.ts' */

/**
 * The answer of a GET operation.
 *
 * @template {keyof paths} P
 * @typedef {paths[P] extends { get: { responses: { 200: { content: { 'application/json': infer A } } } } } ? A : never} Answer
 */

/** @typedef {{ status: number, title?: string, detail: string, hint?: string, field?: string, command?: string }} Problem */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Params */

/**
 * A GET request whose answer a view shows. The page asks again whenever the answer may have changed.
 *
 * @template T
 * @typedef {{ path: string, optional: boolean, later?: boolean, harmless?: number[], answer?: T }} Query
 */

/**
 * Builds a query for a view, such as get('/clients', { match: 'a*' }). `params` fills both the placeholders in the
 * path and the query string. A query parameter that is undefined, null or empty is left out.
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
 * Marks a query whose subject may not exist. On a 404 the view gets undefined. Any other error replaces the view.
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
 * Marks a query as non-blocking: the view is drawn without waiting for it. The view gets undefined until the answer
 * arrives, or if the query fails.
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
    // These values cannot be path segments, however they are encoded. The API then reads the query string instead.
    const folder = value === '.' || value === '..' || value === '/'
    if (within) filled = filled.replace(`{${key}}`, () => (folder ? '-' : encodeURIComponent(String(value))))
    if (within ? folder : (value ?? '') !== '') rest.set(key, String(value))
  }
  return rest.size ? `${filled}?${rest}` : filled
}

/** The parameters for a period. @param {number} from in milliseconds @param {number} to */
export const between = (from, to) => ({ from: new Date(from).toISOString(), to: new Date(to).toISOString() })

/** The base URL of the API. It is relative to the page, so that it works behind a proxy with a path prefix. */
export const base = new URL('api/v1', document.baseURI).href

const storageKey = 'myelin-token'
export const token = {
  get: () => localStorage.getItem(storageKey) ?? '',
  /** @param {string} value */
  set: (value) => (value ? localStorage.setItem(storageKey, value) : localStorage.removeItem(storageKey)),
}

/** How far the server's clock is ahead of the browser's, in milliseconds. */
let ahead = 0
/** Converts a time on the browser's clock, by default the present, to the server's clock. Use it to compute ages. */
export const now = (at = Date.now()) => new Date(at + ahead)

/**
 * Sends a request with the visitor's token. Throws a Problem on an error response, or a Problem with status 0 if the
 * server does not respond.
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
    throw problem(0, 'Myelin is not responding.', 'Check that it is running and reachable.')
  })
  if (isLoginOfProxy(answer))
    throw problem(0, 'A proxy responded instead of Myelin.', 'Reload the page to log in to the proxy.')
  const date = Date.parse(answer.headers.get('date') ?? '')
  ahead = Math.abs(date - Date.now()) > 2000 ? date - Date.now() : 0
  if (answer.ok) return answer
  const details = await answer.json().catch(() => undefined)
  throw {
    ...problem(answer.status, `The server responded with ${answer.status} ${answer.statusText}.`),
    ...details,
  }
}

/** @param {Response} answer */
const isLoginOfProxy = (answer) =>
  answer.ok ? typeOf(answer) === 'text/html' : answer.status === 401 && !isProblem(answer)

/** How many requests of this tab may have changed something. An answer from before the last one may be outdated. */
export let changes = 0

/**
 * Sends a JSON request and returns the parsed response. Throws a Problem if the request fails.
 *
 * @param {string} method
 * @param {string} path with parameters
 * @param {unknown} [body]
 * @param {(value: any) => void} [grows] called with each partial result, if the operation streams its progress
 * @param {AbortSignal} [signal] ends the request, which stops the operation
 * @returns {Promise<any>}
 */
export async function send(method, path, body, grows, signal) {
  /** @type {Record<string, string>} */
  const headers = { accept: grows ? 'application/jsonl, application/json' : 'application/json' }
  if (body !== undefined) headers['content-type'] = 'application/json'
  const answer = await request(path, { method, headers, body: JSON.stringify(body), signal })
  const text = await (grows ? lastLine(answer, grows) : answer.text())
  if (method !== 'GET') changes++
  return parseJSON(text)
}

/**
 * Reads a response of JSON lines, calls `grows` with each parsed line, and returns the last line as text.
 * Throws the Problem of an operation that fails after it has reported progress.
 *
 * @param {Response} answer
 * @param {(value: any) => void} grows
 */
async function lastLine(answer, grows) {
  let last = ''
  const rest = await readPieces(answer, '\n', (lines) => {
    for (const line of lines) {
      const value = JSON.parse((last = line))
      if (!isFailure(value)) grows(value)
    }
  }).catch(() => {
    throw problem(0, 'The connection was lost before the response was complete.')
  })
  const final = parseJSON(last)
  if (isFailure(final)) throw final.problem
  return rest || last
}

/** @param {any} line */
const isFailure = (line) => Boolean(line?.problem?.status)

/**
 * @param {number} status
 * @param {string} detail
 * @param {string} [hint]
 * @returns {Problem}
 */
export const problem = (status, detail, hint) => ({ status, detail, hint })

/** A problem with its hint, as one text. @param {Problem} it */
export const explain = ({ detail, hint }) => (hint ? `${detail.replace(/[^.?]$/, '$&;')} ${hint}` : detail)
