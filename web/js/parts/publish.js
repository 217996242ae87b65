import { explain, get, send } from '../api.js'
import { h } from '../dom.js'
import { seal, toBase64, writer } from '../encryption.js'
import { asSentence, name, parseJSON, plural } from '../format.js'
import { withCode } from './code.js'
import { button, checkbox, field, select } from './controls.js'
import { dialog } from './dialog.js'
import { rememberSent } from './last-sent.js'

/** @import { Answer, Problem } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { components } from '../openapi.js' */
/** @import { Page } from '../view.js' */
/** @typedef {{ topic: string, payload: string, qos: number, retain: boolean, expiry?: number }} Message */
/** @typedef {{ device?: string, track: boolean, responseTopic: string }} Delivery device: the ID of the addressee */

const key = 'myelin-published'
const levels = { 0: '0: at most once', 1: '1: at least once', 2: '2: exactly once' }
const expiries = {
  0: 'Never',
  60: 'After 1 minute',
  900: 'After 15 minutes',
  3600: 'After 1 hour',
  86400: 'After 1 day',
  604800: 'After 1 week',
}
const most = 6 // messages that are remembered
const longest = 2000 // characters of a payload that is remembered

/** @returns {Message[]} */
function last() {
  const all = parseJSON(localStorage.getItem(key))
  return Array.isArray(all) ? all : []
}

/** @param {Message} message */
function remember(message) {
  const text = JSON.stringify(message)
  const others = last().filter((it) => JSON.stringify(it) !== text)
  if (message.payload.length <= longest)
    localStorage.setItem(key, JSON.stringify([message, ...others].slice(0, most)))
}

/** Says which clients get a message. @param {{ sent: number, queued: number }} answer */
function reach({ sent, queued }) {
  const sentences = [
    sent > 0 && `Sent to ${plural(sent, 'client', 'clients')}.`,
    queued > 0 && `Queued for ${plural(queued, 'offline client', 'offline clients')}.`,
  ]
  return sentences.filter(Boolean).join(' ') || 'No client received it.'
}

/**
 * Asks before an empty message deletes a retained one. Returns nothing if the topic is known to have none.
 *
 * @param {string} topic
 */
async function deletionWarning(topic) {
  /** @type {Answer<'/retained'> | undefined} */
  const kept = await send('GET', get('/retained', { filter: topic, payload: 0, limit: 1 }).path).catch(
    () => undefined,
  )
  if (kept?.items.length === 0) return undefined
  return [
    h('p.name', `An empty payload with Retain deletes the retained message on ${name(topic, 60)}.`),
    checkbox(' Delete it', { name: 'delete', required: true }),
  ]
}

/** @param {Problem} problem why a tracked message was refused */
const untrackedOffer = (problem) => [
  h('p', h('b', 'Not published. '), withCode(asSentence(explain(problem)))),
  checkbox(' Publish without tracking. Its outcome will be unknown.', { name: 'untracked' }),
]

/** The request for a message. It is encrypted if this browser has a key for the topic. @param {Message} message */
async function bodyOf(message) {
  const { payload, ...rest } = message
  const device = payload && writer(message.topic)
  if (!device) return message
  const sealed = await seal(device, message.topic, new TextEncoder().encode(payload))
  return { ...rest, payload_base64: toBase64(sealed) }
}

/**
 * Publishes a message, and throws a Problem if that fails. A cluster cannot track messages during a rolling upgrade,
 * so the message then goes untracked, and the answer has a warning.
 *
 * @param {object} body
 * @param {Delivery} how
 * @returns {Promise<components['schemas']['Published'] & { warning?: string }>}
 */
async function post(body, { track, device }) {
  try {
    return await send('POST', '/publish', { ...body, track, ...(track && device && { to: [device] }) })
  } catch (error) {
    const { status, field, detail } = /** @type {Problem} */ (error)
    if (status !== 409 || field !== 'track') throw error
    return { ...(await send('POST', '/publish', body)), warning: asSentence(detail) }
  }
}

/** Publishes a message, and says who gets it. @param {Message} message @param {Delivery} how @param {Page} page */
async function deliver(message, how, page) {
  const { topic } = message
  const { device, responseTopic } = how
  const body = await bodyOf(message)
  const isPlain = body === message
  let result = 'The device has responded.'
  if (responseTopic) {
    /** @type {{ id: string, payload?: string, payload_base64?: string }} */
    const answer = await send('POST', '/request', {
      ...body,
      response_topic: responseTopic,
      to: device && [device],
    })
    rememberSent(
      { topic, device, id: answer.id, response: answer.payload ?? `${answer.payload_base64} (base64)` },
      page,
    )
  } else {
    const answer = await post(body, how)
    const absence = answer.no_recipients?.[0].why
    rememberSent({ topic, device, id: answer.id, warning: answer.warning, absence }, page)
    result = absence ? 'This device was no recipient.' : reach(answer)
  }
  if (isPlain) remember(message)
  page.say(`${isPlain ? 'Published' : 'Encrypted and published'} to ${name(topic, 60)}. ${result}`)
}

/** Whether the answer was lost, or the device's response. @param {Problem} problem */
const isDoubtful = ({ status, command }) =>
  command ? command === 'may have run' : [0, 502, 504].includes(status)

/** @param {Problem} problem why it is unknown what has become of a message */
const doubt = (problem) =>
  h(
    'p',
    h('b', 'The message may have gone out. '),
    withCode(asSentence(explain(problem))),
    ' Check before you publish it again.',
  )

/**
 * Opens a dialog to publish a tracked message. The view shows its outcome with lastSent. The browser remembers recent
 * unencrypted messages.
 *
 * @param {Page} page
 * @param {string} topic
 * @param {string} [device] the ID of the device that the message is for
 */
export function publish(page, topic, device) {
  /** @type {Message} */
  let message = (!topic && last()[0]) || { topic, payload: '', qos: 1, retain: false }
  let version = 0 // incrementing it refills the form
  /** @type {{ deletion?: Content, untracked?: Content, doubt?: Content }} they apply until the message is edited */
  let questions = {}
  /** @param {typeof questions} next */
  function ask(next) {
    questions = next
    opened.redraw()
  }
  const opened = dialog({
    title: 'Publish a message',
    action: 'Publish',
    content: () => [
      h(
        'div.fields',
        { key: `form ${version}`, input: () => ask({}) },
        field(
          'Topic',
          h('input.mono', {
            name: 'topic',
            value: message.topic,
            required: true,
            autocomplete: 'off',
            spellcheck: false,
            placeholder: 'home/kitchen/light',
            pattern: '[^+#]+',
            title: 'A topic name without + or #',
          }),
        ),
        field(
          'Payload',
          h('textarea.mono', { name: 'payload', rows: 4, value: message.payload, spellcheck: false }),
        ),
        field('Quality of service', select(levels, { name: 'qos', value: String(message.qos) })),
        field(
          'Expires if not delivered',
          select(expiries, { name: 'expiry', value: String(message.expiry ?? 0) }),
        ),
        field(
          'Wait up to 10 seconds for a response on',
          h('input.mono', {
            name: 'response_topic',
            autocomplete: 'off',
            spellcheck: false,
            placeholder: 'Optional topic',
          }),
        ),
        checkbox(' Retain for future subscribers', { name: 'retain', checked: message.retain }),
      ),
      Object.entries(questions).map(([key, it]) => it && h('div.caution', { key, role: 'alert' }, it)),
      last().length > 0 &&
        h(
          'div.published',
          h('p.soft', 'Previously published:'),
          last().map((it) =>
            button(
              name(`${it.topic} ${it.payload}`, 40),
              () => {
                message = it
                version++
                ask({})
              },
              { class: 'mono name' },
            ),
          ),
        ),
    ],
    async run(form) {
      message = {
        topic: String(form.get('topic')),
        payload: String(form.get('payload')).replaceAll('\r\n', '\n'),
        qos: Number(form.get('qos')),
        retain: form.has('retain'),
        expiry: Number(form.get('expiry')) || undefined,
      }
      if (message.retain && !message.payload && !form.has('delete')) {
        ask({ ...questions, deletion: await deletionWarning(message.topic) })
        if (questions.deletion) return false
      }
      try {
        const responseTopic = String(form.get('response_topic'))
        await deliver(message, { device, track: !form.has('untracked'), responseTopic }, page)
        return true
      } catch (error) {
        const problem = /** @type {Problem | Error} */ (error)
        if (problem instanceof Error)
          page.say(problem.message) // the payload could not be encrypted
        else if (problem.field === 'track') ask({ ...questions, untracked: untrackedOffer(problem) })
        else if (isDoubtful(problem)) ask({ ...questions, doubt: doubt(problem) })
        else page.report(problem)
        return false
      }
    },
  })
}
