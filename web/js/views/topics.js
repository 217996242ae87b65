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
/** @typedef {Answer<'/messages/topics'>} Recorded */
/** @typedef {List['items'][number] & { past?: boolean, deeper?: boolean }} Topic past: only the history has it; deeper: the history has topics below it */

const perLevel = 100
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
    /** @param {string} level */
    const limit = (level) => Math.min(1000, memory[`limit ${level}`] ?? perLevel)
    /** @type {Record<string, Query<any>> & { top: Query<List> }} */
    const all = { top: get('/topics', { limit: limit('') }) }
    for (const { name } of devices())
      all[`keys ${name}`] = later(get('/retained', { filter: `myelin/keys/${name}`, payload: 65536 }))
    all.grants = later(get('/retained', { filter: 'myelin/keys/+', payload: 0, limit: 1 }))
    const among = isFilter(filter) ? { filter } : { filter: '#', search: filter }
    all.recorded = later(get('/messages/topics', { ...among, since: filter ? '30d' : '24h', limit: 1000 }))
    if (filter)
      all.found = later(
        get('/topics', { [isFilter(filter) ? 'filter' : 'search']: filter, limit: limit('found') }),
      )
    else
      for (const level of opened(memory))
        if (short(level)) all[`in ${level}`] = later(get('/topics', { below: level, limit: limit(level) }))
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
    const tree = withRecorded(top, answers.recorded, '')
    const topic = page.at.get('topic') ?? ''
    return [
      heading(filter ? top : tree, devices().length > 0 || answers.grants?.items.length > 0, page),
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
          filter ? results(answers.found, answers.recorded, page) : level('', top, 0, answers, page),
          answers.recorded?.items.length > 0 && aboutGrey(answers.recorded),
        ),
        topic ? message(topic, answers, page) : advice(filter || tree.items.some(ofDevices)),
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
      h(
        'span',
        plural(
          top.items.filter(ofDevices).reduce((sum, it) => sum + it.topics, 0),
          'topic',
        ),
        top.next && ' and more',
      ),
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

/**
 * Merges topics that exist only in the history into a list. A truncated list gets no new rows, because a topic may be
 * missing from it only for lack of room.
 *
 * @param {List} list
 * @param {Recorded | undefined} recorded
 * @param {string} [place] the topic prefix of this tree level; undefined for a flat list
 * @returns {List & { items: Topic[] }}
 */
function withRecorded(list, recorded, place) {
  /** @param {string} topic */
  const rowOf = (topic) => (place === undefined ? topic : place + topic.slice(place.length).split('/', 1)[0])
  const names = (recorded?.items ?? []).map((it) => it.topic).filter((it) => it.startsWith(place ?? ''))
  /** @type {Topic[]} */
  const items = [...list.items]
  for (const [topic, own] of Map.groupBy(names, rowOf)) {
    const deeper = own.some((it) => it !== topic)
    const known = items.findIndex((it) => it.topic === topic)
    if (known >= 0)
      items[known] = { ...items[known], topics: Math.max(items[known].topics, own.length), deeper }
    else if (!list.next) {
      const next = items.findIndex((it) => it.topic > topic)
      const row = { topic, topics: own.length, rate: 0, retained: false, qos: 0, size: 0, past: true, deeper }
      items.splice(next < 0 ? items.length : next, 0, row)
    }
  }
  return { ...list, items }
}

/** @param {Recorded} recorded */
const aboutGrey = ({ next }) =>
  h(
    'p.soft.none.small',
    'Grey: nothing new since you opened this page.',
    next && ' Search to find more topics.',
  )

/** @param {List | undefined} live @param {Recorded | undefined} recorded @param {Page} page */
function results(live, recorded, page) {
  if (!live)
    return h(
      'p.soft.none',
      'No results yet. In a topic filter, + matches one level and a trailing # matches all remaining levels.',
    )
  const found = withRecorded(live, recorded)
  if (!found.items.length) return h('p.soft.none', 'No topics match.')
  return h(
    'ul',
    found.items.map((it) => h('li', { key: it.topic }, row(it, it.topic, 0, false, page))),
    more('found', found, 0, page),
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
    withRecorded(list, answers.recorded, place).items.map((/** @type {Topic} */ it) => {
      const below = `${it.topic}/`
      const open = opened(page.memory).includes(below)
      const own = it.since !== undefined // a topic, and not only a level
      const branch = Boolean(it.deeper) || (!it.past && it.topics > (own ? 1 : 0))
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
const more = (place, list, depth, page) =>
  list.next &&
  h(
    'li.none',
    { '--depth': depth, key: 'more' },
    list.items.length < 1000
      ? linkButton('Show more', () => page.remember({ [`limit ${place}`]: list.items.length + 300 }))
      : 'Use the filter to find more topics.',
  )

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
    age === undefined
      ? h('span.last.soft', it.past && !branch ? 'in the history' : plural(it.topics, 'topic'))
      : h('code.last.name', { class: age > 3600 ? 'soft' : '' }, glimpse(it)),
    h('span.rate.soft', it.rate > 0 ? rate(it.rate) : age === undefined ? '' : span(age)),
  )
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
