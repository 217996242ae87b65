// The page of one device. It has no tabs, so that causes stand beside their effects.
import { get, ifExists, later } from '../api.js'
import { h } from '../dom.js'
import { asSentence, count, name, plural, shortName } from '../format.js'
import { allowButton, deniedTopics } from '../parts/allow.js'
import { arrival, arrivalNeeds } from '../parts/arrival.js'
import { faultNotes, faultQueries } from '../parts/broker-faults.js'
import { withCode } from '../parts/code.js'
import { button } from '../parts/controls.js'
import { host, longState, sentence, shortState } from '../parts/device.js'
import { head } from '../parts/head.js'
import { lastSent, lastSentNeeds } from '../parts/last-sent.js'
import { deviceAddress, deviceLink, deviceName } from '../parts/links.js'
import { withPassword } from '../parts/password.js'
import { plainOffer } from '../parts/plain.js'
import { deviceSettings } from '../parts/secret.js'
import { shape, state } from '../parts/state.js'
import { ago, time } from '../parts/time.js'
import { whyThisClient } from '../parts/why.js'
import { view } from '../view.js'
import { rights, settings, userFacts } from './device-access.js'
import { actions } from './device-actions.js'
import { activity } from './device-activity.js'
import { alert, heardBy } from './device-alert.js'
import { block } from './device-block.js'
import { details, detailsNeeds, showsDetails } from './device-details.js'
import { removeDevice } from './device-removal.js'
import { values } from './device-values.js'
import { waiting } from './device-waiting.js'

/** @import { Answer } from '../api.js' */
/** @import { Answers, Page } from '../view.js' */
/** @typedef {Answer<'/devices/{device}'>} Device */
/** @typedef {Answer<'/access/users'>['items'][number]} User */
/** @typedef {Answers<ReturnType<typeof needs>>} All */

/**
 * Facts from the device's answer that decide which further queries the view needs.
 *
 * @typedef {{ wanted: string, client?: string, user?: string, heard?: string, parent?: string, arriving?: boolean, unlisted?: boolean }} Found
 */

const fewChildren = 20

/** The device that the URL names, by client ID (`id`) or by `name`. @param {URLSearchParams} at */
const wantedIn = (at) => (at.has('id') ? `client:${at.get('id')}` : (at.get('name') ?? ''))

/** @param {URLSearchParams} at @param {Record<string, any>} memory */
function needs(at, memory) {
  const wanted = wantedIn(at)
  /** @type {Found} */
  const { client, user, heard, parent, arriving, unlisted } =
    memory.found?.wanted === wanted ? memory.found : { wanted }
  return {
    device: ifExists(get('/devices/{device}', { device: wanted || '-' })),
    ...faultQueries,
    ...lastSentNeeds(memory),
    receivers: later(get('/monitor/receivers')),
    ...(user !== undefined && { users: later(get('/access/users', { name: user, limit: 1 })) }),
    ...(user !== undefined && unlisted && { denied: later(get('/access/denied', { user })) }),
    ...(user !== undefined && arriving && arrivalNeeds(user)),
    ...(heard !== undefined && { late: later(get('/monitor/devices/late', { match: heard, limit: 1000 })) }),
    ...(parent !== undefined && { children: later(get('/devices', { parent, limit: fewChildren })) }),
    ...(client !== undefined && (unlisted || showsDetails(at)) && detailsNeeds(client, at)),
  }
}

/** @param {Device | undefined} it @param {Page} page @returns {Found} */
function find(it, page) {
  const wanted = wantedIn(page.at)
  if (!it) {
    const [, type, bare = wanted] = /^(user|client|zigbee|declared|heard):(.*)$/s.exec(wanted) ?? []
    const user = type && type !== 'user' ? undefined : bare
    return {
      wanted,
      user,
      client: type && type !== 'client' ? undefined : bare,
      arriving: true,
      unlisted: true,
    }
  }
  const own = it.type === 'user' || it.type === 'client'
  return {
    wanted,
    client: page.at.get('id') ?? (own && !it.group ? (it.clients[0]?.client_id ?? it.client_id) : undefined),
    user: it.type === 'user' ? it.name : own ? it.user : undefined,
    heard: it.probe && it.name,
    parent: it.children ? it.id : undefined,
    arriving:
      it.type === 'user' &&
      (it.state === 'never' ||
        page.memory.renewed?.user === it.name ||
        (it.state !== 'online' && it.state !== 'refused' && showsDetails(page.at))),
  }
}

export default view({
  title: 'Device',
  style: ['access', 'device', 'fibre'],
  needs,
  draw(answers, page) {
    const found = find(answers.device, page)
    if (JSON.stringify(found) !== JSON.stringify(page.memory.found)) page.remember({ found })
    const user = answers.users?.items.find((it) => it.name === found.user)
    return answers.device
      ? listed(answers.device, user, found, answers, page)
      : unlisted(user, found, answers, page)
  },
})

/** @param {Page} page @returns {[string, string]} */
const toList = (page) => ['Devices', page.link('devices')]

/** @param {Device} it @param {User | undefined} user @param {Found} found @param {All} answers @param {Page} page */
function listed(it, user, found, answers, page) {
  const own = it.type === 'user' || it.type === 'client'
  const client = it.clients.find((one) => one.client_id === found.client)
  const { renewed } = page.memory
  const filters = it.subscriptions.map(({ filter }) => filter)
  const probes = heardBy(it, answers.late?.latest ?? [], page)
  const top = head(deviceName(it), {
    path: [
      toList(page),
      ...(it.parent
        ? [
            /** @type {[string, string]} */ ([
              shortName(it.parent_name ?? '', 60),
              deviceAddress(page, it.parent),
            ]),
          ]
        : []),
    ],
    lead: lead(it, page),
    actions: page.has('broker')
      ? actions({ device: it, client, id: found.client, user: it.type === 'user' ? user : undefined }, page)
      : it.removal && button('Remove…', () => removeDevice(it, page)),
  })
  if (!page.has('broker')) return [top, h('div.alone', probes)]
  return [
    top,
    lastSent(answers, page, it.id),
    faultNotes(answers, page.now),
    it.problems?.map((one, i) => problem(one, i, it, user, page)),
    it.incomplete && h('p.note', { key: 'incomplete' }, withCode(asSentence(name(it.incomplete, 300)))),
    renewed &&
      renewed.user === found.user &&
      block('renewed', 'New password', '', deviceSettings(withPassword(it.settings, renewed), page)),
    found.arriving && page.may('admin') && arrival(it.name, answers, page),
    showsDetails(page.at) && found.client !== undefined && details(answers, page, true),
    h(
      'div.two',
      { key: `two ${it.id}` },
      h(
        'div.stack',
        !it.group && values(it, page),
        children(it, answers.children, page),
        activity(it, answers.sent, page),
        own &&
          !it.group &&
          whyThisClient(found.client ?? user?.client_id ?? it.name, filters, page, [
            it.state,
            it.settings,
            it.denied?.topics?.map((one) => one.topic).sort(),
          ]),
      ),
      h(
        'div.stack',
        alert(it, answers.receivers, page),
        probes,
        own && !it.group && waiting(it, page),
        own && [rights(it, user, page), settings(it, user, page)],
        (it.type === 'zigbee' || it.type === 'declared') &&
          it.parent &&
          h(
            'p.soft',
            'This device connects through ',
            deviceLink(page, { id: it.parent, name: it.parent_name ?? '' }),
            ', which holds the password, permissions and queued messages.',
          ),
      ),
    ),
  ]
}

/** @param {Device} it @param {Page} page */
const lead = (it, page) => [
  longState(
    it.attention === 'value' || it.attention === 'alarm' ? { ...it, attention: undefined } : it,
    page.now,
  ),
  it.last_seen && it.state !== 'heard' && h('span', 'Last seen ', time(it.last_seen, page.now)),
  it.state === 'unknown' && h('span', 'Its gateway is offline'),
  h('span', it.type === 'zigbee' ? 'Zigbee' : it.kind_title),
  it.model && h('span.name', name(it.model)),
  it.type === 'client' && !it.parent && it.user && h('span', 'User ', h('span.name', name(it.user, 60))),
  it.type === 'user' &&
    it.client_id &&
    it.client_id !== it.name &&
    h('span', 'Client ID ', h('span.name', name(it.client_id, 60))),
  it.address && h('span.name', name(host(it.address))),
]

/** @param {NonNullable<Device['problem']>} one a finding @param {number} place @param {Device} it @param {User | undefined} user @param {Page} page */
function problem(one, place, it, user, page) {
  const { title, since, last, text, particulars, usually, critical, count: times = 0 } = one
  const isRefusal = it.state === 'refused' && text.toLowerCase() === it.cause?.toLowerCase()
  return h(
    'section.caution.top',
    { key: `problem ${place}`, class: critical ? 'critical' : '' },
    h(
      'h2',
      shape(critical ? 'failing' : 'warning'),
      text.startsWith(`It ${title}`) ? ' Alarm' : ` It ${title}`,
    ),
    h('p.name', sentence(text), particulars && [' ', sentence(particulars)]),
    usually && h('p.soft', withCode(`Usual cause: ${usually}.`)),
    since &&
      h(
        'p.soft',
        isRefusal ? `Refused ${one.at_least ? 'at least ' : ''}${plural(times, 'time')} since ` : 'Since ',
        time(since, page.now),
        last && last !== since && ['. Most recent: ', ago(last, page.now)],
        '.',
      ),
    isRefusal && it.denied?.topics?.some(({ will }) => will) && allowButton(it, page),
    user?.plain ? null : plainOffer(text, it.user, page),
  )
}

/** The clients that share a user, or the devices behind a gateway. @param {Device} it @param {Answer<'/devices'> | undefined} list @param {Page} page */
const children = (it, list, page) =>
  it.children &&
  list &&
  block(
    'children',
    it.group ? `Shared by ${plural(it.children, 'client')}` : `${plural(it.children, 'device')} behind it`,
    list.total > list.items.length &&
      h('a', { href: page.link('devices', { parent: it.id }) }, `Show all ${count(list.total)}`),
    h(
      'ul',
      list.items.map((child) =>
        h(
          'li',
          { key: child.id },
          h(
            'p',
            deviceLink(page, child),
            child.attention === 'value' && h('span.name', ' ', name(child.problem?.text ?? '')),
          ),
          h('span', shortState(child, page.now)),
        ),
      ),
    ),
  )

/**
 * The page for a name that is not a known device: a departed or refused client, one of Myelin's own clients, or a
 * user from a file.
 *
 * @param {User | undefined} user @param {Found} found @param {All} answers @param {Page} page
 */
function unlisted(user, found, answers, page) {
  const { client, subscriptions, denied } = answers
  const title = name(found.client ?? found.user ?? found.wanted) || 'Device'
  const path = [toList(page)]
  if (user && !client)
    return [
      head(title, { path, lead: 'This user is defined in a file. Each of its clients is a device.' }),
      arrival(user.name, answers, page),
      h(
        'div.alone',
        userFacts(user, page),
        h('p.note', 'To change this user, edit the password file or the ACL file.'),
        deniedTopics({ id: found.wanted, name: user.name, denied: { topics: denied?.items } }, page),
      ),
    ]
  if (found.client === undefined || !page.has('broker'))
    return [head(title, { path }), h('p.empty', 'Device not found.')]
  return [
    head(title, {
      path,
      lead: client
        ? state(client.connected ? 'ok' : 'offline', client.connected ? 'Online' : 'Offline')
        : state('offline', 'Offline, no session'),
      actions: client && actions({ client, id: found.client }, page),
    }),
    whyThisClient(found.client, subscriptions?.items.map((it) => it.filter) ?? [], page),
    details(answers, page, false),
  ]
}
