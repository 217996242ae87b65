import { address, get } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { field, select } from '../parts/controls.js'
import { section, tabHead } from '../parts/head.js'
import { state } from '../parts/state.js'
import { ifStored, input, notStored, removeButton, secretInput, testedForm } from '../parts/stored.js'
import { table, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

/** For each kind: its title, an example of its address, and the name of its secret. @type {Record<string, string[]>} */
const kinds = {
  ntfy: ['ntfy', 'https://ntfy.sh/your-topic', 'Token, if needed'],
  slack: ['Slack or Mattermost', 'https://hooks.slack.com/services/…'],
  email: ['E-mail', 'mail.example:587', 'Password'],
  webhook: ['Webhook', 'https://example.org/alerts', 'Secret for the signature, if needed'],
  pagerduty: ['PagerDuty', 'that of PagerDuty', 'Integration key'],
  alertmanager: ['Alertmanager', 'http://alertmanager:9093'],
  mqtt: ['MQTT', 'mqtts://broker.example', 'Password'],
}

export default view({
  title: 'Receivers',
  style: ['test'],
  needs: () => ({ receivers: ifStored(get('/monitor/receivers')) }),
  draw({ receivers }, page) {
    const top = tabHead('Add a receiver', {
      lead: 'A receiver is told when an alert begins and ends. The test sends it a message.',
    })
    if (!receivers) return [top, notStored(page)]
    return [
      top,
      testedForm(page, {
        what: 'receiver',
        path: '/monitor/receivers',
        taken: receivers.items.filter((it) => it.stored).map((it) => it.receiver),
        fields: fields(page.memory.kind ?? 'ntfy', page),
        body: (values) => ({
          ...Object.fromEntries(values),
          name: String(values.get('name')).trim(),
          url: String(values.get('url')).trim(),
          to: String(values.get('to') ?? '').match(/[^,;\s]+/g) ?? [],
        }),
        passed: () => true, // a test that fails is an error
        result: () => h('p.outcome', { role: 'status' }, state('ok', 'The test message was delivered.')),
      }),
      section(
        'Receivers',
        receivers.items.length
          ? table('stacked stored', ['Receiver', 'What it gets', h('td')], receivers.items, (it) =>
              row(it, page),
            )
          : h('p.soft', 'There is none yet, so alerts appear only on this page.'),
      ),
    ]
  },
})

/** @param {string} kind @param {Page} page */
function fields(kind, page) {
  const [, example, secret] = kinds[kind]
  const titles = Object.fromEntries(Object.entries(kinds).map(([key, [title]]) => [key, title]))
  return [
    input('name', 'Name', { required: true, maxLength: 100, placeholder: 'phone' }),
    field(
      'Kind',
      select(titles, { name: 'kind' }, (value) => page.remember({ kind: value })),
    ),
    h(
      'div.more',
      { key: kind },
      input('url', kind === 'email' ? 'Server' : 'URL', {
        required: kind !== 'pagerduty',
        placeholder: example,
      }),
      kind === 'email' && [
        input('from', 'From', { required: true, type: 'email' }),
        input('to', 'To', { required: true, type: 'email', multiple: true }),
      ],
      ['email', 'mqtt'].includes(kind) && input('username', 'User name'),
      secret && secretInput('secret', secret, { required: kind === 'pagerduty' }),
    ),
  ]
}

/** @param {Answer<'/monitor/receivers'>['items'][number]} it @param {Page} page */
const row = (it, page) =>
  tableRow(
    { key: `${it.stored} ${it.receiver}` },
    [
      h('b.name', name(it.receiver)),
      it.stored && h('p.small.soft.name', it.kind, it.server && ` at ${name(it.server)}`),
    ],
    h(
      'td.name',
      it.unused
        ? [h('b', 'Nothing: '), name(it.unused, 300)]
        : it.rules
          ? `Alerts of the ${it.rules.length > 1 ? 'rules' : 'rule'} ${name(it.rules.join(', '), 300)}`
          : [h('b', 'Nothing: '), 'each rule names other receivers'],
    ),
    h(
      'td.number',
      it.stored
        ? removeButton(
            page,
            `the receiver ${name(it.receiver)}`,
            'It gets no further alerts.',
            address('/monitor/receivers/{receiver}', { receiver: it.receiver }),
          )
        : h('span.soft', 'in the monitor’s file'),
    ),
  )
