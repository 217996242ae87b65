import { address, get } from '../api.js'
import { h } from '../dom.js'
import { moment, name, plural } from '../format.js'
import { field, select } from '../parts/controls.js'
import { section, tabHead } from '../parts/head.js'
import { state } from '../parts/state.js'
import {
  editButton,
  editedEntry,
  ifStored,
  input,
  notStored,
  removeButton,
  secretInput,
  testedForm,
} from '../parts/stored.js'
import { table, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/receivers'>['items'][number]} Receiver */

/** For each kind: its title, an example of its address, and the name of its secret. @type {Record<string, string[]>} */
const kinds = {
  ntfy: ['ntfy', 'https://ntfy.sh/your-topic', 'Token, if needed'],
  telegram: ['Telegram', 'https://api.telegram.org', 'Bot token'],
  home_assistant: [
    'Home Assistant',
    'http://homeassistant.local:8123/api/services/notify/notify',
    'Long-lived access token',
  ],
  slack: ['Slack or Mattermost', 'https://hooks.slack.com/services/…'],
  email: ['E-mail', 'mail.example:587', 'Password'],
  webhook: ['Webhook', 'https://example.org/alerts', 'Signing secret, if needed'],
  pagerduty: ['PagerDuty', 'https://events.pagerduty.com/v2/enqueue', 'Integration key'],
  alertmanager: ['Alertmanager', 'http://alertmanager:9093'],
  mqtt: ['MQTT', 'mqtts://broker.example', 'Password'],
}

/** The kinds of receiver that have a default URL, and always need a secret. */
const services = ['pagerduty', 'telegram']

/** Instructions for obtaining the values that the form asks for, by kind. @type {Record<string, string>} */
const advice = {
  telegram:
    'In Telegram, create a bot with @BotFather to get its token. Send the bot a message, then call the Bot API’s getUpdates to find your chat ID.',
  home_assistant:
    'Use a URL that ends in /api/services/notify/NAME, and create a token in your Home Assistant profile. A URL that ends in /api/webhook/ID needs no token.',
}

export default view({
  title: 'Receivers',
  style: ['access', 'test'],
  needs: () => ({ receivers: ifStored(get('/monitor/receivers')) }),
  draw({ receivers }, page) {
    if (!receivers) return notStored(page)
    const all = receivers.items
    const edited = editedEntry(
      page,
      all.find((it) => it.stored && it.receiver === page.at.get('edit')),
    )
    const kind = page.memory.kind ?? edited?.kind ?? 'ntfy'
    const outcome = kind === 'home_assistant' ? 'accepted by Home Assistant' : 'delivered'
    return [
      tabHead(all.length ? plural(all.length, 'receiver') : 'No receivers', {
        lead: all.length
          ? 'Receivers are notified when an alert fires or resolves.'
          : 'Until you add a receiver, alerts appear only in the web UI.',
      }),
      all.length > 0 &&
        table('stacked stored', ['Receiver', 'Receives', h('td')], all, (it) => row(it, all, page)),
      section(
        edited ? h('span.name', `Edit ${name(edited.receiver)}`) : 'Add a receiver',
        testedForm(page, {
          what: 'receiver',
          path: '/monitor/receivers',
          taken: all.filter((it) => it.stored).map((it) => it.receiver),
          edit: edited && editOf(edited),
          fields: fields(kind, page),
          body: (values) => ({
            ...Object.fromEntries(values),
            name: String(values.get('name')).trim(),
            url: String(values.get('url')).trim(),
            ...(values.has('to') && {
              to: String(values.get('to'))
                .split(',')
                .map((it) => it.trim()),
            }),
          }),
          passed: () => true, // a test that fails is an error
          result: () => h('p.outcome', { role: 'status' }, state('ok', `The test message was ${outcome}.`)),
        }),
      ),
    ]
  },
})

/** @param {Receiver} it */
const editOf = ({ receiver, kind, server, username, from, to, chat, secrets }) => ({
  values: { name: receiver, kind, url: kind === 'email' ? server : undefined, username, from, to, chat },
  secrets,
})

/** @param {string} kind @param {Page} page */
function fields(kind, page) {
  const [, example, secret] = kinds[kind] ?? []
  const service = services.includes(kind)
  const titles = Object.fromEntries(Object.entries(kinds).map(([key, [title]]) => [key, title]))
  return [
    input('name', 'Name', { required: true, maxLength: 100, placeholder: 'phone' }),
    field(
      'Kind',
      select(titles, { name: 'kind', value: kind }, (value) => page.remember({ kind: value })),
    ),
    h(
      'div.more',
      { key: kind },
      !service && input('url', kind === 'email' ? 'Server' : 'URL', { required: true, placeholder: example }),
      kind === 'email' && [
        input('from', 'From', { required: true, inputMode: 'email' }),
        input('to', 'To', { required: true, inputMode: 'email' }),
      ],
      ['email', 'mqtt'].includes(kind) && input('username', 'Username'),
      secret && secretInput('secret', secret, { required: service }),
      kind === 'telegram' &&
        input('chat', 'Chat', { required: true, placeholder: '123456789, @channel or CHAT/TOPIC' }),
      service && input('url', 'URL, if not the default', { placeholder: example }),
      advice[kind] && h('p.wide.soft', advice[kind]),
    ),
  ]
}

/** @param {Receiver} it @param {Receiver[]} all */
const effectOfRemoval = (it, all) =>
  it.unused || all.some((other) => other !== it && !other.unused)
    ? 'It will no longer receive alerts.'
    : 'This is your last receiver. Without it, alerts appear only in the web UI.'

/** @param {Receiver} it @param {Receiver[]} all @param {Page} page */
const row = (it, all, page) =>
  tableRow(
    { key: `${it.stored} ${it.receiver}` },
    [
      h('b.name', name(it.receiver)),
      it.stored && h('p.small.soft.name', it.kind, it.server && ` at ${name(it.server)}`),
      it.failing_since && [
        h('p', state('failing', `Failing since ${moment(new Date(it.failing_since), page.now)}`)),
        h('p.small.name', name(it.failure ?? '', 300)),
      ],
    ],
    h(
      'td.name',
      it.unused
        ? [h('b', 'Nothing: '), name(it.unused, 300)]
        : it.rules
          ? `Alerts from ${it.rules.length > 1 ? 'rules' : 'rule'} ${name(it.rules.join(', '), 300)}`
          : [h('b', 'Nothing: '), 'all rules use other receivers'],
    ),
    h(
      'td.number',
      it.stored
        ? [
            editButton(page, it.receiver),
            removeButton(
              page,
              `the receiver ${name(it.receiver)}`,
              effectOfRemoval(it, all),
              address('/monitor/receivers/{receiver}', { receiver: it.receiver }),
            ),
          ]
        : h('span.soft', 'defined in the monitor’s configuration file'),
    ),
  )
