// One-off API requests, typically with parameters from the URL, and the display of their answers.
import { now, send } from '../api.js'
import { h } from '../dom.js'
import { onSubmit } from './controls.js'

/** @import { Params, Problem } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */

/**
 * Sends a GET request and caches its answer in page.memory. The request is repeated when its form is submitted or
 * `basis` changes, but never while it is in flight. The previous answer is returned until the new one arrives.
 *
 * @param {Page} page
 * @param {string} path with parameters
 * @param {unknown} [basis] what the answer depends on
 * @param {string} [key] the key in page.memory, if a view makes several such requests
 * @returns {{ answer?: any, at?: Date }} the answer or a Problem, and when it arrived
 */
export function ask(page, path, basis, key = 'question') {
  const last = page.memory[key]?.path === path ? page.memory[key] : undefined
  if (last && (last.open || (last.basis === basis && !last.again))) return last
  const next = (page.memory[key] = { ...last, path, basis, again: false, open: true })
  send('GET', path)
    .catch((problem) => problem)
    .then((answer) => {
      Object.assign(next, { answer, at: now(), open: false })
      page.draw()
    })
  return next
}

/**
 * A `basis` for `ask` that changes periodically. Use it to poll an answer that is too costly to stream.
 *
 * @param {number} seconds
 * @param {Page} page
 */
export const every = (seconds, page) => Math.floor(page.now.getTime() / 1000 / seconds)

/**
 * Returns a submit listener that copies a form's values into the URL and repeats the request.
 *
 * @param {Page} page
 * @param {(form: FormData) => Params} read
 */
export const onAsk = (page, read) =>
  onSubmit((form) => {
    if (page.memory.question) page.memory.question.again = true
    page.choose(read(form))
  })

/** An answer that begins with its verdict. @param {string} kind its class @param {string} verdict @param {Content[]} details */
export const answered = (kind, verdict, ...details) =>
  h('div.answer', { role: 'status', key: 'answer', class: kind }, h('p', h('b', verdict)), details)

/** Why there is no answer. @param {Problem} problem */
export const unanswered = ({ detail, hint }) =>
  h('p.reason', { role: 'status', key: 'answer' }, h('b', detail), hint && ` ${hint}`)
