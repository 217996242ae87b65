// A question to the API that stands in the address, and its answer.
import { now, send } from '../api.js'
import { h } from '../dom.js'
import { onSubmit } from './controls.js'

/** @import { Params, Problem } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */

/**
 * Asks a question once, and again when its form is sent or `basis` changes. The last answer to the same question stays
 * until the next one arrives, and no question is asked twice at a time.
 *
 * @param {Page} page
 * @param {string} path with parameters
 * @param {unknown} [basis] what the answer depends on
 * @param {string} [key] where the memory has it, if a view asks several questions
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

/** A basis that changes regularly, for an answer that is too costly for the stream. @param {number} seconds @param {Page} page */
export const every = (seconds, page) => Math.floor(page.now.getTime() / 1000 / seconds)

/** A listener that puts the question of a form into the address. @param {Page} page @param {(form: FormData) => Params} read */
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
