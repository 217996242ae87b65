import { get } from '../api.js'
import { h } from '../dom.js'
import { name, span } from '../format.js'
import { checkbox, field, select } from '../parts/controls.js'
import { fleetParams, listIn, ruleFields } from '../parts/fleet-rule.js'
import { head, section } from '../parts/head.js'
import { probeLink, toProbes } from '../parts/links.js'
import { isRule, noteTitles } from '../parts/probe-name.js'
import {
  durationParam,
  editButton,
  editedEntry,
  ifStored,
  input,
  notStored,
  removeProbe,
  secretInput,
  testedForm,
} from '../parts/stored.js'
import { table, tableRow } from '../parts/table.js'
import { view } from '../view.js'
import { isEditable } from './probe-stored.js'
import { outcome, runDetails } from './run.js'
import { addressKinds } from './test.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/stored-probes'>['items'][number]} Probe */

const kinds = {
  ...addressKinds,
  request: 'A device answers a command',
  silence: 'Devices publish on time',
  online: 'Devices report that they are online',
  value: 'Values of devices',
  tls: 'TLS and the certificate',
}

export default view({
  title: 'Add a probe',
  style: ['access', 'run', 'test'],
  needs: () => ({ probes: ifStored(get('/monitor/stored-probes')) }),
  draw({ probes }, page) {
    noteTitles(probes?.items)
    const wanted = page.at.get('edit')
    const edited = editedEntry(
      page,
      probes?.items.find((it) => it.probe === wanted && isEditable(it)),
    )
    const top = head(edited ? `Edit ${name(edited.probe)}` : 'Add a probe', {
      path: [toProbes(page)],
      lead: 'A probe regularly tests an MQTT server as a client and alerts you when the test fails.',
    })
    if (!probes) return [top, notStored(page)]
    return [
      top,
      wanted &&
        !edited &&
        h(
          'p.reason.name',
          `${name(wanted)} cannot be edited here. It is not a stored probe, or it is configured on its device’s page.`,
        ),
      testedForm(page, {
        what: 'probe',
        path: '/monitor/stored-probes',
        taken: probes.items.map((it) => it.probe),
        edit: edited && editOf(edited),
        fields: fields(page.memory.kind ?? edited?.kind ?? 'roundtrip', edited, page),
        body: (values) => ({
          ...Object.fromEntries(values),
          name: String(values.get('name')).trim(),
          target: String(values.get('target')).trim(),
          public: String(values.get('public')).trim(),
          insecure: values.has('insecure'),
          ...(values.has('field') && { ...fleetParams(values), field: listIn(values, 'field') }),
        }),
        split: (body) => splitRule(body, probes.items),
        passed: (run) => run.class === 'ok',
        result: (run) => [
          h('p.outcome', { role: 'status' }, outcome(run), h('code.name', name(run.target))),
          runDetails(run),
        ],
        then() {
          if (edited && page.at.has('back')) location.hash = page.link('probe', { probe: edited.probe })
        },
      }),
      section(
        'Stored probes',
        probes.items.length
          ? table('stacked stored', ['Probe', 'What it does', h('td')], probes.items, (it) => row(it, page))
          : h('p.soft', 'No stored probes yet.'),
        h(
          'p.soft',
          'Probes defined in the monitor’s configuration file are not listed here. Edit them in that file.',
        ),
      ),
    ]
  },
})

/**
 * A rule has one condition, so a time without updates beside a limit becomes a second rule. If that is stored already,
 * it keeps the settings that the form does not give it.
 *
 * @param {Record<string, any>} body
 * @param {Probe[]} stored
 */
function splitRule(body, stored) {
  const limits = ['above', 'below', 'above_attribute', 'below_attribute', 'is']
  if (!body.silent || !limits.some((key) => body[key])) return [body]
  const absence = Object.entries(body).filter(([key]) => ![...limits, 'for', 'public'].includes(key))
  const second = `${body.name}: not updated`
  const earlier = stored.find((it) => it.probe === second)
  return [
    { ...body, silent: undefined },
    { ...(earlier && editOf(earlier).values), ...Object.fromEntries(absence), name: second },
  ]
}

/** What the list says about a probe, apart from its settings. */
const remarks = [
  'unused',
  'only',
  'condition',
  'title',
  'status',
  'problem',
  'device_id',
  'checked',
  'matching',
  'matches',
  'revision',
]

/** @param {Probe} it */
const editOf = ({ probe, interval_ms, silent_ms, for_ms, secrets, ...rest }) => ({
  values: {
    ...Object.fromEntries(Object.entries(rest).filter(([key]) => !remarks.includes(key))),
    name: probe,
    interval: durationParam(interval_ms),
    silent: durationParam(silent_ms),
    for: durationParam(for_ms),
  },
  secrets,
})

/** @param {string} kind @param {Probe | undefined} edited @param {Page} page */
function fields(kind, edited, page) {
  const choices = edited ? { [edited.kind]: edited.kind, ...kinds } : kinds // the API has more
  const secret = (/** @type {string} */ key) => edited?.secrets?.includes(key)
  const devices = kind === 'silence' || kind === 'online'
  const example = { online: 'tele/+/LWT', silence: 'sensors/+/temperature' }[kind] ?? 'heater/state'
  return [
    input('name', 'Name', { required: true, maxLength: 100, placeholder: 'cloud' }),
    field(
      'What to test',
      select(choices, { name: 'kind', value: kind }, (value) => page.remember({ kind: value })),
    ),
    input('target', 'Address', {
      required: secret('target'),
      placeholder: 'this broker, or mqtts://broker.example',
    }),
    input('interval', 'Interval', { placeholder: isRule({ kind }) ? '10s' : '1m' }),
    input('username', 'Username'),
    secretInput('password', 'Password'),
    h(
      'div.more',
      { key: kind },
      kind === 'request'
        ? [
            input('publish', 'Command topic', { required: true, placeholder: 'heater/get' }),
            input('payload', 'Command'),
          ]
        : !devices &&
            !['connect', 'tls', 'value'].includes(kind) &&
            input('publish', 'Topic', { placeholder: 'automatic' }),
      isRule({ kind }) && ruleFields(),
      kind !== 'request' && secret('payload') && input('payload', 'Message'),
      (devices || kind === 'request') &&
        input('subscribe', devices ? 'Device topic filter' : 'Response topic', {
          required: !edited?.device, // the watch of a device needs no topic
          placeholder: example,
        }),
      devices &&
        input('silent', `Maximum time ${kind === 'online' ? 'offline' : 'without a message'}`, {
          required: kind === 'silence',
          placeholder: '10m',
        }),
    ),
    input('public', 'Title on the status page', { maxLength: 100, placeholder: 'not shown there' }),
    checkbox('Accept any certificate', { name: 'insecure' }, 'check'),
  ]
}

/** @param {Probe} it @param {Page} page */
const row = (it, page) =>
  tableRow(
    { key: it.probe },
    it.unused ? h('b.name', name(it.probe)) : probeLink(page, it.probe),
    h(
      'td',
      it.condition
        ? h('span.name', it.title ? 'Checks values at ' : `Alerts when ${name(it.condition)}, at `)
        : `${it.kind} every ${span(it.interval_ms / 1000)} at `,
      it.target ? h('code.name', name(it.target)) : 'this broker',
      it.subscribe && [', ', h('code.name', name(it.subscribe))],
      it.only && h('span.name', `, only ${name(it.only, 200)}`),
      it.unused && h('p.name', h('b', 'Not running: '), name(it.unused, 300)),
    ),
    h('td.number', isEditable(it) && editButton(page, it.probe), removeProbe(page, it)),
  )
