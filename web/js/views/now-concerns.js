// The row of a concern: what is wrong, why, who was notified, and what can be done.
import { dismiss } from '../concerns.js'
import { h } from '../dom.js'
import { count, name, plural, secondsSince, shortName, span } from '../format.js'
import { faultText } from '../parts/broker-faults.js'
import { withCode } from '../parts/code.js'
import { linkButton } from '../parts/controls.js'
import { deviceLink, probeLink, watchLink } from '../parts/links.js'
import { matchLink } from '../parts/match.js'
import { plainOffer } from '../parts/plain.js'
import { watchedBy } from '../parts/probe-name.js'
import { problem, problemRow, recovery, told } from '../parts/problem.js'
import { silence, silenceRule } from '../parts/silence.js'
import { time } from '../parts/time.js'

/** @import { Params } from '../api.js' */
/** @import { Cause, Concern, Outage, Problem, Stranger } from '../concerns.js' */
/** @import { Match } from '../parts/match.js' */
/** @import { Page } from '../view.js' */
/** @import { Line, Words } from '../parts/problem.js' */

/** @param {Concern} it @param {Set<string>} bells the names of the watches and rules @param {Page} page */
export function concernRow(it, bells, page) {
  const words = wordsOf(it, page) ?? ofBell(it, bells, page)
  if (!words) return problem(it.problems[0], page)
  const denial = it.cause?.denial
  return problemRow(
    it.key,
    it.urgency,
    {
      since: it.cause?.since ?? it.outage?.from ?? it.strangers?.[0].problem.since ?? it.problems[0]?.since,
      ...words,
      text: [words.text, denial && denied(denial, page), it.problems.length > 0 && noticed(it, bells, page)],
      actions: [
        words.actions,
        denial && allowButton(denial, page),
        silenceButton(it.problems, page),
        dismissButton([it], page),
      ],
    },
    page,
  )
}

/** A denial that may be why a device or its value is missing. @param {NonNullable<Cause['denial']>} it @param {Page} page */
const denied = (it, page) =>
  h(
    'p',
    'The ACL denies messages from ',
    deviceLink(page, it),
    it.problem.topic && [' to ', h('code.name', name(it.problem.topic, 200))],
    '.',
  )

/** @param {Problem[]} problems @param {Page} page */
export function silenceButton(problems, page) {
  const [first, ...others] = problems.filter(({ quiet }) => !quiet).map(({ probe }) => probe)
  if (!first || !page.may('operate')) return null
  return linkButton('Silence alert…', () =>
    problems[0].matches ? silenceRule(page, first) : silence(page, { probe: first }, others),
  )
}

/** @param {Concern[]} all @param {Page} page */
export const dismissButton = (all, page) =>
  all.every((it) => it.dismissal) &&
  linkButton('Dismiss', () => {
    for (const it of all) dismiss(it, page.now)
    document.getElementById('main')?.focus({ preventScroll: true }) // the button disappears
    page.draw()
  })

/** The problem whose notification matters most: above all, one that was not delivered. @param {Problem[]} all */
export const worstDelivery = (all) =>
  all.find((it) => it.undelivered?.length) ?? all.find((it) => !it.quiet) ?? all[0]

/**
 * Describes the problem of a watch or a rule that no device explains. The alert of a watch can last for a while after
 * its device has returned.
 *
 * @param {Concern} it @param {Set<string>} bells @param {Page} page @returns {Words | undefined}
 */
function ofBell({ problems: [it] }, bells, page) {
  if (!bells.has(it.probe)) return undefined
  const isWatch = watchedBy(it.probe) !== undefined
  // The device may have been removed. The page of its watch leads on to the device if that still exists.
  const link = isWatch ? watchLink(page, { probe: it.probe }) : ['The rule “', probeLink(page, it.probe), '”']
  const why = sentence({ text: it.cause })
  if (it.state === 'alert')
    return { title: [link, ' still has an alert'], text: h('p', 'Alert message: ', why) }
  return { title: [link, isWatch ? ' needs attention' : ' is not working'], text: h('p', why) }
}

const devicesPerRule = 4

/** The devices behind one gateway may share its ID, and other devices may share a name. @param {Match} it */
const deviceOf = (it) => JSON.stringify([it.device, it.device_id])

/** The devices that match some rules, the newest first. @param {Problem[]} rules @param {Page} page @returns {Words} */
function matched(rules, page) {
  /** @type {Match[]} */
  const shown = []
  let more = 0
  for (const { matches = [], matching = 0 } of rules) {
    const devices = [...Map.groupBy(matches, deviceOf).values()]
    shown.push(...devices.slice(0, devicesPerRule).flat())
    const unlisted = matching - new Set(matches.map((it) => it.device)).size
    more += Math.max(0, devices.length - devicesPerRule) + Math.max(0, unlisted)
  }
  const [first, ...further] = [...Map.groupBy(shown, deviceOf).values()].map((it) => matchLine(it, page))
  const [{ probe, matching = 1 }] = rules
  return {
    ...first,
    further,
    text: [
      more > 0 && h('p', `And ${count(more)} more.`),
      rules
        .filter((it) => it.state === 'failing')
        .map((it) => h('p', 'The rule “', probeLink(page, it.probe), '” cannot check all devices.')),
    ],
    actions: matching > 1 && h('a', { href: page.link('probe', { probe }) }, 'Show all'),
  }
}

/** @param {Match[]} matches of one device @param {Page} page @returns {Line} */
function matchLine(matches, page) {
  const words = new Set(matches.map((it) => it.text))
  return {
    title: [matchLink(matches[0], page), ': ', h('span.name', name([...words].join('; '), 300))],
    since: matches.map((it) => it.since).sort((a, b) => Date.parse(a) - Date.parse(b))[0],
  }
}

/** @param {Concern} it @param {Page} page @returns {Words | undefined} */
function wordsOf({ fault, cause, strangers, outage, problems }, page) {
  if (fault) return { title: fault.title, text: faultText(fault) }
  if (problems[0]?.matches?.length) return matched(problems, page)
  if (cause?.attention === 'alert')
    return cause.count === 1 || cause.first.children ? missingOne(cause, page) : missing(cause, outage, page)
  if (strangers) return refused(strangers, cause, page)
  if (cause) return troubled(cause, page)
  return outage && wentOffline(outage, page)
}

/**
 * Says who was notified. It also names the probe, unless that is a watch or a rule.
 *
 * @param {Concern} it
 * @param {Set<string>} bells
 * @param {Page} page
 */
function noticed({ problems, cause }, bells, page) {
  const worst = worstDelivery(problems)
  const named = cause && !bells.has(worst.probe)
  const recovers = problems.every((it) => it.recovering)
  return h(
    'p.small',
    recovers && `${recovery} `,
    named && ['Detected by ', probeLink(page, worst.probe, 60), '. '],
    told(worst, page),
  )
}

/** @param {Page} page @param {Params} params */
const showDevices = (page, params) => h('a', { href: page.link('devices', params) }, 'Show devices')

/** @param {string} text */
const named = (text) => h('span.name', shortName(text, 60))

/** "a, b and 3 more". @param {string[]} names @param {number} all */
export function some(names, all) {
  const shown = names.slice(0, 3).map((it) => shortName(it, 80))
  const rest = all > shown.length ? [`${count(all - shown.length)} more`] : []
  return h('span.name', new Intl.ListFormat('en-GB').format([...shown, ...rest]))
}

/**
 * Describes one offline or silent device. For a gateway, it also mentions the devices behind it.
 *
 * @param {Cause} cause
 * @param {Page} page
 * @returns {Words}
 */
function missingOne({ first }, page) {
  const { since, usual_period: period } = first
  const silent = first.state === 'silent'
  const last = first.state === 'refused' ? first.last_seen : since
  return {
    title: [
      deviceLink(page, first),
      first.state === 'never' ? ' has never been online' : ` is ${silent ? 'silent' : 'offline'}`,
    ],
    since: first.state === 'never' ? undefined : last,
    text: h(
      'p',
      silent && period && `It usually publishes every ${span(period)}. `,
      first.state === 'refused' && 'It cannot connect. ',
      !silent && cutOff(first),
      first.problem?.detail &&
        sentence({
          ...first.problem,
          text: first.problem.detail,
          ...(first.children && { particulars: undefined }),
        }),
    ),
    actions: first.state === 'refused' && [
      allowButton(first, page),
      plainOffer(first.problem?.detail, first.user, page),
    ],
  }
}

/** "Its 9 devices cannot report, including 1 detector." @param {Cause['first']} gateway */
function cutOff({ children, problem }) {
  const detectors = problem?.detectors && plural(problem.detectors, 'detector')
  return (
    children &&
    `Its ${plural(children, 'device')} cannot report${detectors ? `, including ${detectors}` : ''}. `
  )
}

/**
 * Counts devices by their role, as in "1,204 meters", if the role's name looks like a noun.
 *
 * @param {number} n
 * @param {string} [role] that they have
 */
const devicesOf = (n, role) =>
  role && n >= 10 && /^[a-z]+(er|or)$/.test(role) ? `${count(n)} ${name(role, 40)}s` : plural(n, 'device')

/** Several devices that are offline or silent. @param {Cause} cause @param {Outage | undefined} outage @param {Page} page @returns {Words} */
const missing = ({ count: n, names, first, common, probes = [] }, outage, page) => ({
  title: `${devicesOf(n, common?.role)} are ${first.state === 'silent' ? 'silent' : 'offline'}`,
  text: h('p', inCommon(common, page) ?? [some(names, n), '.']),
  actions: showDevices(
    page,
    outage
      ? { from: outage.from, to: outage.to }
      : { show: 'attention', probe: probes.length === 1 ? probes[0] : undefined },
  ),
})

/** @param {Outage} outage @param {Page} page @returns {Words} */
const wentOffline = (outage, page) => ({
  title: `${devicesOf(outage.count, outage.role)} went offline together`,
  text: h('p', inCommon(outage, page)),
  actions: showDevices(page, { from: outage.from, to: outage.to }),
})

/** What devices share, to follow "all" or "most". @type {Record<string, string>} */
const traits = {
  attribute: 'have',
  network: 'are on network',
  user: 'log in as',
  topic: 'publish under',
  location: 'are heard at',
  broker: 'use',
}

/** "All have site=north. All went offline within one minute, at 19:15." @param {Outage | undefined} common @param {Page} page */
function inCommon(common, page) {
  const trait = common?.traits?.find((it) => it.kind in traits)
  const { from, to } = common ?? {}
  if (!trait && !from) return undefined
  return [
    trait && [
      `${trait.percent === 100 ? 'All' : 'Most'} ${traits[trait.kind]} `,
      h('code.name', name(trait.value, 80)),
      '. ',
    ],
    from &&
      to && [
        `They went offline within ${span(Math.max(1, secondsSince(from, new Date(to))))}, at `,
        time(from, page.now),
        '.',
      ],
  ]
}

/** @param {Cause} cause @param {Page} page @returns {Words} */
function troubled({ attention, title, count: n, names, first }, page) {
  const why = sentence(first.problem)
  if (n > 1)
    return {
      title: `${plural(n, 'device')} ${title}`,
      text: h(
        'p',
        some(names, n),
        '. ',
        attention === 'refused'
          ? sharedSentence(first.problem)
          : ['For example, ', named(first.name), ': ', why],
      ),
      actions: [plainOffer(first.problem?.text, undefined, page), showDevices(page, { show: 'attention' })],
    }
  return {
    title: [deviceLink(page, first), ` ${title}`],
    text: h('p', why),
    actions: [allowButton(first, page), plainOffer(first.problem?.text, first.user, page)],
  }
}

/** The "Allow…" button for a device with a denied topic. @param {Pick<Cause['first'], 'id' | 'problem'>} device @param {Page} page */
const allowButton = ({ id, problem }, page) =>
  problem?.denied &&
  page.may('admin') &&
  page.has('stored_users') &&
  linkButton('Allow…', () => allow(page, id))

/**
 * Opens the dialog for allowing topics. Its module is loaded on demand, to keep the first page load small.
 *
 * @param {Page} page
 * @param {string} id
 */
async function allow(page, id) {
  const module = await import('../parts/allow.js').catch(() => page.say('Myelin is not responding.'))
  await module?.allowDenied(page, id)
}

/**
 * Describes refused clients that are not known devices, together with any devices refused for the same reason.
 *
 * @param {Stranger[]} all
 * @param {Cause | undefined} devices
 * @param {Page} page
 * @returns {Words}
 */
function refused(all, devices, page) {
  const [first] = all
  const n = all.length + (devices?.count ?? 0)
  const names = [...(devices?.names ?? []), ...all.map(nameWithHost)]
  const users = [...new Set(all.map((it) => it.user))].slice(0, page.may('admin') ? 3 : 1)
  if (n > 1)
    return {
      title: `${count(n)} clients cannot connect`,
      text: h('p', some(names, n), '. ', sharedSentence(first.problem)),
      actions: [
        users.map((user) => plainOffer(first.problem.text, user, page)),
        devices && showDevices(page, { show: 'attention' }),
      ],
    }
  return {
    title: [whoIs(first), ' cannot connect', first.user && [' as ', named(first.user)]],
    text: h(
      'p',
      sentence(first.problem),
      ` It has tried ${first.problem.at_least ? 'at least ' : ''}${plural(first.problem.count ?? 0, 'time')}`,
      first.client_id && first.host && [' from ', named(first.host)],
      '.',
    ),
    actions: plainOffer(first.problem.text, first.user, page),
  }
}

/**
 * Names a refused client together with its host, because many devices share a default user name.
 *
 * @param {Stranger} it
 */
function nameWithHost(it) {
  const who = it.user ?? it.client_id
  return who ? `${shortName(who, 30)} at ${it.host}` : it.host
}

/** @param {Stranger} it */
export const whoIs = (it) => (it.client_id ? named(it.client_id) : ['A client at ', named(it.host)])

/**
 * Formats a problem as the broker observed it, followed by its usual cause.
 *
 * @param {{ text: string, particulars?: string, usually?: string } | undefined} problem
 */
export const sentence = (problem) =>
  problem && [
    h('span.name', name(problem.text.replace(/\.?$/, '.'), 300)),
    problem.particulars && h('span.name', ` ${name(problem.particulars, 300)}.`),
    problem.usually && h('span.soft', withCode(` Usual cause: ${problem.usually}.`)),
  ]

/** Like `sentence`, without what holds for only one of several clients. @type {typeof sentence} */
const sharedSentence = (problem) => sentence(problem && { ...problem, particulars: undefined })
