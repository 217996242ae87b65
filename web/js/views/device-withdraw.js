// The dialogs that withdraw waiting messages from the queues of a device.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural, shortName } from '../format.js'
import { checkbox, field } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { payloadLine } from './device-activity.js'

/** @import { components } from '../openapi.js' */
/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */
/** @typedef {components['schemas']['Withdrawn']} Withdrawn */
/** @typedef {{ client_id: string, topic?: string, position?: number, through?: number, delete_retained?: boolean, dry_run?: boolean }} Selection */

const fewTopics = 3

/**
 * Sends one request for each selection.
 *
 * @param {Page} page
 * @param {Selection[]} selections
 * @returns {Promise<Withdrawn[] | undefined>} undefined if a request has failed
 */
async function request(page, selections) {
  const answers = []
  for (const selection of selections) {
    const answer = await page.act('DELETE', address('/clients/{client_id}/queue', selection))
    if (!answer) return undefined
    answers.push(answer)
  }
  return answers
}

/** @param {Withdrawn[]} answers @param {'count' | 'underway' | 'uncertain' | 'retained'} key */
const total = (answers, key) => answers.reduce((sum, it) => sum + (it[key] ?? 0), 0)

/** Names the first few of some topics. @param {string[]} all */
function topicList(all) {
  const topics = [...new Set(all)]
  const names = topics.slice(0, fewTopics).map((topic) => name(topic, 60))
  return names.join(', ') + (topics.length > fewTopics ? ' and others' : '')
}

/** Names the messages that were already sent, or returns ''. @param {Withdrawn[]} answers */
function underway(answers) {
  const sent = total(answers, 'underway')
  if (!sent) return ''
  const topics = answers.flatMap((it) => it.underway_messages.map(({ topic }) => topic))
  const subject = plural(sent, 'message is', 'messages are')
  return `${subject} already on the way, and cannot be withdrawn: ${topicList(topics)}.`
}

/** Names the retained copies of the messages, or returns ''. @param {Withdrawn[]} answers */
function retainedCopies(answers) {
  if (!total(answers, 'retained')) return ''
  const topics = [...new Set(answers.flatMap((it) => it.retained_topics))]
  return `the retained ${topics.length > 1 ? 'copies' : 'copy'} on ${topicList(topics)}`
}

/** Offers to delete the retained copies that a dry run has found. @param {Withdrawn[]} found */
const retainedOffer = (found) =>
  retainedCopies(found) &&
  h(
    'div.caution',
    h('p.name', `The device can still get ${retainedCopies(found)} whenever it subscribes.`),
    checkbox('Also delete retained copies of the withdrawn messages, for all subscribers', {
      name: 'delete_retained',
    }),
  )

/** Withdraws messages, and says what has happened. @param {Page} page @param {Selection[]} selections */
async function withdraw(page, selections) {
  const answers = await request(page, selections)
  if (!answers) return false
  const withdrawn = total(answers, 'count')
  const uncertain = total(answers, 'uncertain')
  const copies = retainedCopies(answers)
  const sentences = [
    withdrawn ? `Withdrew ${plural(withdrawn, 'message', 'messages')}.` : 'Nothing was withdrawn.',
    uncertain > 0 && `The device may have received ${count(uncertain)} already.`,
    underway(answers),
    copies && (answers[0].delete_retained ? `Deleted ${copies}.` : `The device can still get ${copies}.`),
  ]
  page.say(sentences.filter(Boolean).join(' '))
  return true
}

/** @param {NonNullable<Device['queue']>[number]} message @param {Page} page */
export async function withdrawOne(message, page) {
  const selection = { client_id: message.client_id ?? '', position: message.position }
  const found = await request(page, [{ ...selection, dry_run: true }])
  if (!found) return
  dialog({
    title: 'Withdraw this message?',
    action: 'Withdraw',
    danger: true,
    content: () => [
      h('p', h('code.soft.name', name(message.topic ?? '', 120)), ' ', payloadLine(message)),
      h('p', 'This removes it from the device’s queue. You cannot undo this.'),
      retainedOffer(found),
    ],
    run: (form) => withdraw(page, [{ ...selection, delete_retained: form.has('delete_retained') }]),
  })
}

/** Offers to withdraw the messages that wait now. Later ones stay. @param {Device} it @param {Page} page */
export async function withdrawAll(it, page) {
  const ids = it.clients.map(({ client_id }) => client_id)
  const found = await request(
    page,
    ids.map((client_id) => ({ client_id, dry_run: true })),
  )
  if (!found) return
  const waiting = total(found, 'count')
  if (!waiting) {
    page.say(underway(found) || 'Nothing is waiting.')
    return
  }
  const selections = ids
    .map((client_id, i) => ({ client_id, through: found[i].through }))
    .filter((_, i) => found[i].count > 0)
  const text = { autocomplete: 'off', autocapitalize: 'none', spellcheck: false }
  dialog({
    title: `Withdraw messages for ${shortName(it.name, 60)}?`,
    action: 'Withdraw',
    danger: true,
    content: () => [
      h(
        'p',
        `This removes the ${plural(waiting, 'message that is', 'messages that are')} waiting now. `,
        selections.some(({ through }) => !through) &&
          'It also removes those that arrive before you confirm. ',
        'The device keeps its session and its subscriptions. You cannot undo this.',
      ),
      underway(found) && h('p', underway(found)),
      field('Only this topic or filter (optional)', h('input.mono', { ...text, name: 'topic' })),
      retainedOffer(found),
    ],
    run(form) {
      const topic = String(form.get('topic'))
      return withdraw(
        page,
        selections.map((selection) => ({
          ...selection,
          topic,
          delete_retained: form.has('delete_retained'),
        })),
      )
    },
  })
}
