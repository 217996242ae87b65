import { get, later } from '../api.js'
import { h, revealDetails } from '../dom.js'
import { devices, fromBase64, possible, update } from '../encryption.js'
import { bytes, count, name, oneLine, plural, rate, ratePeriod, secondsSince, span } from '../format.js'
import { button, linkButton } from '../parts/controls.js'
import { tabHead } from '../parts/head.js'
import { encrypted, keys } from '../parts/keys.js'
import { lastSent, lastSentNeeds } from '../parts/last-sent.js'
import { publish } from '../parts/publish.js'
import { searchField } from '../parts/search.js'
import { view } from '../view.js'
import { earlierQueries } from './topics-earlier.js'
import { charts, message } from './topics-message.js'

/** @import { Answer, Query } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/topics'>} List */
/** @typedef {List['items'][number]} Topic */

const perLevel = 100
const mostListed = 1000 // of a level at a time
const mostOpen = 12 // levels, since each is watched
const longest = 1500 // characters of a topic that can be asked for; a device may choose one of 64 KB

/** The levels above a topic: a/ and a/b/ for a/b/c. @param {string} topic */
const above = (topic) =>
  [...topic.matchAll(/\//g)].map(({ index }) => topic.slice(0, /** @type {number} */ (index) + 1))

/** Whether the API can be asked for a topic. @param {string} topic */
const short = (topic) => encodeURIComponent(topic).length <= longest

/** Whether a search is a topic filter, and not words. @param {string} text */
const isFilter = (text) => /(^|\/)(\+(\/|$)|#$)/.test(text) || text.startsWith('$SYS/')

/** The levels that are open, the last opened first. @param {Record<string, any>} memory @returns {string[]} */
const opened = (memory) => (memory.open ??= [])

export default view({
  title: 'Topics',
  style: true,
  needs(at, memory) {
    const topic = at.get('topic') ?? ''
    if (memory.shown !== topic) {
      memory.shown = topic // a link to a topic opens the levels above it
      memory.open = [...new Set([...above(topic), ...opened(memory)])].slice(0, mostOpen)
    }
    const filter = at.get('filter') ?? ''
    /** @param {string} place a level, or the results of a search */
    const part = (place) => ({ limit: perLevel, recorded: '24h', ...memory[`part ${place}`] })
    /** @type {Record<string, Query<any>> & { top: Query<List> }} */
    const all = { top: get('/topics', { ...part(''), total: true }) }
    for (const { name } of devices())
      all[`keys ${name}`] = later(get('/retained', { filter: `myelin/keys/${name}`, payload: 65536 }))
    all.grants = later(get('/retained', { filter: 'myelin/keys/+', payload: 0, limit: 1 }))
    const among = { [isFilter(filter) ? 'filter' : 'search']: filter, recorded: '30d' }
    if (filter) all.found = later(get('/topics', { ...part(`found ${filter}`), ...among }))
    else
      for (const level of opened(memory))
        if (short(level)) all[`in ${level}`] = later(get('/topics', { ...part(level), below: level }))
    if (topic && short(topic)) {
      // The names contain the topic, so that no message appears under the name of another topic.
      all[`chosen ${topic}`] = later(get('/topics', { filter: topic, payload: 1024 }))
      all[`retained ${topic}`] = later(get('/retained', { filter: topic, payload: 65536, cut: true }))
      all[`below ${topic}`] = later(get('/retained', { filter: `${topic}/+/#`, payload: 0, limit: 1 }))
      all[`messages ${topic}`] = later(get('/topics/messages', { topic }))
      all[`readers ${topic}`] = later(get('/subscriptions', { topic, limit: 20 }))
      all[`history ${topic}`] = later(get('/topics/history', { filter: topic }))
      // That answer has only the first numbers of a large payload, unless the others are asked for by name.
      for (const { of, field } of [...charts(at), { of: topic, field: at.get('field') }])
        all[`line ${JSON.stringify([of, field ?? ''])}`] = later(
          get('/topics/history', { filter: of, field }),
        )
      Object.assign(all, earlierQueries(topic, at))
    }
    return Object.assign(all, lastSentNeeds(memory))
  },
  draw(/** @type {any} */ answers, page) {
    takeKeys(answers, page)
    /** @type {List} */
    const top = answers.top
    const filter = page.at.get('filter')
    const topic = page.at.get('topic') ?? ''
    return [
      heading(top, devices().length > 0 || answers.grants?.items.length > 0, page),
      lastSent(answers, page),
      h(
        'div.explorer',
        h(
          'section.tree',
          { ariaLabel: 'Topics' },
          searchField(page, {
            label: 'Search topics',
            placeholder: 'Any word, or a filter such as home/+/state',
            filter: 'filter',
            mono: true,
          }),
          filter ? results(filter, answers.found, page) : level('', top, 0, answers, page),
          aboutGrey(answers),
        ),
        topic ? message(topic, answers, page) : advice(filter || top.total),
      ),
    ]
  },
})

/** Whether an entry counts as a topic in the totals, which $SYS does not. @param {Topic} it */
const ofDevices = (it) => it.topic !== '$SYS'

/** @param {List} top @param {boolean} encrypts whether any device has keys @param {Page} page */
const heading = (top, encrypts, page) =>
  tabHead('', {
    lead: [
      h('span', top.incomplete && 'More than ', plural(top.total ?? 0, 'topic')),
      h(
        'span',
        `${rate(top.items.filter(ofDevices).reduce((sum, it) => sum + it.rate, top.others_rate))}, averaged over ${ratePeriod(top.collected_since, page.now)}`,
      ),
      top.sampled > 1 && h('span', `estimated from 1 in ${count(top.sampled)} messages`),
    ],
    actions: [
      possible && encrypts && button('Keys…', () => keys(page)),
      page.may('operate') && button('Publish…', () => publish(page, page.at.get('topic') ?? '')),
    ],
  })

/**
 * Updates the encryption keys in this browser from the retained key messages.
 *
 * @param {Record<string, any>} answers
 * @param {Page} page
 */
function takeKeys(answers, page) {
  for (const device of devices()) {
    const message = answers[`keys ${device.name}`]?.items[0]?.payload_base64
    if (!message || page.memory[`keys ${device.name}`] === message) continue
    page.memory[`keys ${device.name}`] = message
    void update(device, fromBase64(message))
      .then((changed) => changed && page.draw())
      .catch(() => {}) // the message is damaged, or the browser has no Ed25519
  }
}

/** What to do while no topic is chosen. @param {unknown} hasTopics */
const advice = (hasTopics) =>
  hasTopics
    ? h('p.empty', 'Choose a topic to see its last message.')
    : h(
        'div.empty',
        h(
          'p',
          'There are no retained messages, and nothing has arrived since you opened this page. To publish a message, run:',
        ),
        h('pre', 'myelin ctl pub -t home/kitchen -m 21.5 --retain'),
      )

/** @param {Record<string, any>} answers */
function aboutGrey(answers) {
  /** @type {List[]} */
  const lists = Object.values(answers).filter((it) => it?.collected_since)
  return (
    lists.some((list) => list.items.some((it) => it.past)) &&
    h(
      'p.soft.none.small',
      'Grey: only in the history, or no longer retained.',
      lists.some((list) => list.incomplete) && ' Search to find more topics.',
    )
  )
}

/** @param {string} filter @param {List | undefined} found @param {Page} page */
function results(filter, found, page) {
  if (!found)
    return h(
      'p.soft.none',
      'No results yet. In a topic filter, + matches one level and a trailing # matches all remaining levels.',
    )
  if (!found.items.length) return h('p.soft.none', 'No topics match.')
  return h(
    'ul',
    found.items.map((it) => h('li', { key: it.topic }, row(it, it.topic, 0, false, page))),
    more(`found ${filter}`, found, 0, page),
  )
}

/**
 * @param {string} place the levels above, with a separator at the end
 * @param {List | undefined} list
 * @param {number} depth
 * @param {Record<string, any>} answers
 * @param {Page} page
 * @returns {import('../dom.js').Content}
 */
function level(place, list, depth, answers, page) {
  if (!list)
    return h('p.soft.none', { '--depth': depth }, short(place) ? '…' : 'The name is too long to open.')
  return h(
    'ul',
    list.items.map((it) => {
      const below = `${it.topic}/`
      const open = opened(page.memory).includes(below)
      const branch = Boolean(it.branch)
      return h(
        'li',
        { key: it.topic },
        row(it, it.topic.slice(place.length), depth, branch, page),
        branch && open && level(below, answers[`in ${below}`], depth + 1, answers, page),
      )
    }),
    more(place, list, depth, page),
    list.others_rate > 0 &&
      h('li.soft.none', { '--depth': depth }, `Other topics: ${rate(list.others_rate)}`),
  )
}

/** @param {string} place @param {List} list @param {number} depth @param {Page} page */
function more(place, list, depth, page) {
  const key = `part ${place}`
  const { limit = perLevel, cursor } = page.memory[key] ?? {}
  /** @param {string} text @param {{ limit: number, cursor?: string }} part */
  const show = (text, part) => linkButton(text, () => page.remember({ [key]: part }), { key: text })
  return (
    (list.next || cursor) &&
    h(
      'li.none.more',
      { '--depth': depth, key: 'more' },
      list.next &&
        (limit < mostListed
          ? show('Show more', { limit: limit + 300 })
          : show(`Show the next ${count(limit)}`, { limit, cursor: list.next })),
      cursor && show('Back to the first', { limit }),
    )
  )
}

/**
 * A level with all that is below it, or a topic with its last message.
 *
 * @param {Topic} it
 * @param {string} label
 * @param {number} depth
 * @param {boolean} branch
 * @param {Page} page
 */
function row(it, label, depth, branch, page) {
  const below = `${it.topic}/`
  const open = opened(page.memory).includes(below)
  const age = it.since ? secondsSince(it.since, page.now) : undefined
  return h(
    'button.row',
    {
      ariaExpanded: branch ? String(open) : undefined,
      'aria-current': page.at.get('topic') === it.topic ? 'true' : undefined,
      class: `${branch ? (open ? 'open' : 'closed') : ''} ${it.past ? 'soft' : ''}`,
      '--depth': depth,
      disabled: !short(it.topic),
      click() {
        if (branch) toggle(below, page)
        page.memory.browsing = branch && (open || age === undefined) ? it.topic : undefined
        const shown = page.at.get('topic') === it.topic && document.querySelector('.topics .message')
        if (shown && !page.memory.browsing) revealDetails(shown)
        page.choose({ topic: it.topic, cursor: '' })
      },
      title: short(it.topic) ? undefined : 'The name is too long to open.',
    },
    h('span.label.name', label === '' ? h('i', 'empty') : name(label)),
    age === undefined || it.past
      ? h('span.last.soft', summary(it, branch))
      : h('code.last.name', { class: age > 3600 ? 'soft' : '' }, glimpse(it)),
    h('span.rate.soft', it.rate > 0 && !it.past ? rate(it.rate) : age === undefined ? '' : span(age)),
  )
}

/** What a row without a current message says. @param {Topic} it @param {boolean} branch */
function summary(it, branch) {
  if (branch || !it.past) return plural(it.topics, 'topic')
  return it.since ? 'no longer retained' : 'in the history'
}

/** The beginning of a payload in one line. @param {Topic} it */
const glimpse = (it) =>
  it.size === 0
    ? 'empty'
    : it.payload === undefined
      ? `${bytes(it.size)}${encrypted(it) ? ', encrypted' : ' of binary data'}`
      : oneLine(it.payload, 120)

/** @param {string} below @param {Page} page */
function toggle(below, page) {
  const open = opened(page.memory)
  if (open.includes(below)) page.memory.open = open.filter((it) => !it.startsWith(below))
  else {
    // At the limit, the level that was opened longest ago is closed, unless it is above the new level.
    page.memory.open = [...new Set([below, ...above(below), ...open])].slice(0, mostOpen)
  }
  page.memory.shown = below.slice(0, -1)
}
