// An operator sends commands to a fleet, and learns what became of them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  asker,
  beyondKeyboard,
  click,
  looksRight,
  notified,
  openView,
  showsAll,
  textOf,
  visit,
} from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

/** @import { Page } from 'puppeteer-core' */

const offline = Number(process.env.FLEET ?? 230)

/** Fills the Publish dialog, and submits it. @param {Page} page @param {string} topic @param {string} payload */
async function publish(page, topic, payload, retain = false) {
  await click(page, '.head .actions button', (await page.$('main.device')) ? 'Send a message…' : 'Publish…')
  await page.locator('dialog [name=topic]').fill(topic)
  await page.$eval('dialog textarea', (it, text) => void (it.value = text), payload)
  await page.$eval('dialog input[name=retain]', (it, on) => void (it.checked = on), retain)
  await click(page, 'dialog button', 'Publish')
}

/** Waits until the elements have these texts. @param {Page} page @param {string} selector @param {string[]} wanted */
const lists = (page, selector, ...wanted) =>
  until(`${selector} has ${wanted}`, async () => {
    const texts = await page.$$eval(selector, (all) =>
      all.map((it) => /** @type {HTMLElement} */ (it).innerText.replace(/\s+/g, ' ').trim()),
    )
    assert.deepEqual(texts, wanted)
    return true
  })

test('a rollout and the page of a device say what became of commands', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#'])
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {string} id @param {number} [code] of its answers */
  async function pump(id, code) {
    const it = await connect(program.mqtt, id, { keep: 3600 })
    await it.subscribe('pumps/#', 1)
    if (code !== undefined) it.answerWith(code)
    t.after(() => it.socket.destroy())
    return it
  }
  const sleepers = Array.from({ length: offline }, (_, i) => `pump-${String(i).padStart(5, '0')}`)
  for (let i = 0; i < offline; i += 200)
    await Promise.all(sleepers.slice(i, i + 200).map(async (id) => (await pump(id)).end()))
  await pump('good', 0)
  await pump('<b>picky', 0x99)
  const slow = await pump('slow')
  const topic = 'pumps/<i>firmware'
  /** @param {number} n */
  const number = (n) => n.toLocaleString('en')

  await t.test('the sender sees the outcomes, and gets to the rollout', async () => {
    await openView(page, 'topics')
    await publish(page, topic, '2.0', true)
    await showsAll(page, `Published to ${topic} ${number(offline + 1)} waiting 1 acknowledged 1 refused`)
    await looksRight(page, 'rollout-sent')
    await click(page, 'a', 'Show recipients')
    await showsAll(
      page,
      `${number(offline + 3)} All 1 Refused ${number(offline + 1)} Waiting 1 Acknowledged`,
      'Command 2.0',
      `Acknowledged 1 Recipients ${number(offline + 3)}`,
    )
    await lists(page, 'tbody tr:nth-child(-n + 2) th', '<b>picky', 'good')
    assert.ok(await page.$('.time-chart m-lines'))
    await looksRight(page, 'rollout')
  })

  await t.test('each number has its whole list', async () => {
    await click(page, '.numbers .is-rejected')
    await lists(page, 'tbody :is(th, .fate)', '<b>picky', 'Refused: Payload format invalid (0x99)')
    assert.deepEqual(await beyondKeyboard(page), [])
    await click(page, '.numbers .is-waiting')
    const waiting = [...sleepers, 'slow']
    for (let first = 0; first < waiting.length; first += 100) {
      if (first > 0) await click(page, 'button', 'Next')
      await lists(page, 'tbody th', ...waiting.slice(first, first + 100))
    }
    await click(page, 'button', 'First')
    await lists(page, 'tbody th', ...waiting.slice(0, 100))
    await click(page, 'button', 'Last')
    const last = Math.floor(offline / 100) * 100
    await lists(page, 'tbody th', ...waiting.slice(last))
    await page.reload()
    await click(page, 'button', 'Previous')
    await lists(page, 'tbody th', ...waiting.slice(last - 100, last))
    await page.locator('[type=search]').fill('SLO')
    await lists(page, 'tbody tr', 'slow Waiting')
    await showsAll(page, `${number(offline + 1)} Waiting`)
  })

  await t.test('the rest is withdrawn after a question', async () => {
    await click(page, 'button', 'Withdraw the rest…')
    await showsAll(
      page,
      `This removes ${number(offline)} waiting messages.`,
      'This deletes 1 retained copy',
      `${topic} Keep the retained copies`,
      '1 message is already on the way',
    )
    await looksRight(page, 'rollout-withdraw')
    assert.equal((await ask('/outcomes')).counts.waiting, offline + 1)
    await click(page, 'dialog button', 'Withdraw')
    await notified(page, `Withdrew ${number(offline)} waiting messages. Deleted 1 retained copy.`)
    await showsAll(page, `1 Refused ${number(offline)} Withdrawn 1 Waiting 1 Acknowledged`)
    assert.deepEqual((await ask('/retained?filter=pumps/%23')).items, [])
  })

  await t.test('the view updates by itself', async () => {
    await slow.end()
    await ask('/sessions/slow', 'DELETE')
    await showsAll(page, `1 Dropped ${number(offline)} Withdrawn 0 Waiting`)
    await click(page, 'button', 'Withdraw the rest…')
    await notified(page, 'Nothing waits in a queue.')
  })

  await t.test('the page of a device says which of two commands was withdrawn', async () => {
    await openView(page, 'device', `name=${sleepers[0]}`)
    await publish(page, topic, '<u>2.1')
    await lists(
      page,
      '.activity .sent',
      `Command from owner (API) ${topic} <u>2.1 Waiting`,
      `Command from owner (API) ${topic} 2.0 Withdrawn`,
    )
    await showsAll(page, `Published to ${topic} Waiting`)
    await looksRight(page, 'rollout-device')
    await click(page, '.activity a', 'Withdrawn')
    await showsAll(page, `${number(offline)} Withdrawn`)
  })

  await t.test('a refused command is not called delivered, tracked or not', async () => {
    await ask('/publish', 'POST', { topic: 'pumps/set', payload: 'stop', qos: 1 })
    await openView(page, 'device', `id=${encodeURIComponent('<b>picky')}`)
    await lists(
      page,
      '.activity .sent',
      'Command from owner (API) pumps/set stop Outcome unknown',
      `Command from owner (API) ${topic} <u>2.1 Refused: Payload format invalid (0x99)`,
      `Command from owner (API) ${topic} 2.0 Refused: Payload format invalid (0x99)`,
    )
    await showsAll(page, '1 message refused by the device: pumps/set')
    await looksRight(page, 'rollout-refused')
  })

  await t.test('the list of tracked messages leads to the rollout of a filter', async () => {
    await openView(page, 'topics')
    await click(page, '.tabs a', 'Outcomes')
    await lists(
      page,
      'tbody td:last-child',
      `${number(offline)} waiting 1 acknowledged 1 refused`,
      `1 acknowledged 1 refused ${number(offline + 1)} dropped`,
    )
    await looksRight(page, 'rollout-list')
    await page.locator('[name=filter]').fill('pumps/#/x')
    await click(page, 'button', 'Show rollout')
    await page.waitForSelector('.field-error')
    await page.locator('[name=filter]').fill('pumps/+')
    await click(page, 'button', 'Show rollout')
    await showsAll(page, '2 Refused', `${number(offline)} Waiting 2 Acknowledged`, 'Last command <u>2.1')
    await click(page, '.numbers .is-rejected')
    await lists(page, 'tbody td a', topic, topic)
    await looksRight(page, 'rollout-filter')
  })
})

test('the page of a device says what became of a message for that device', async (t) => {
  const program = await Program.start(undefined)
  const page = await visit(t, program)
  const ask = asker(page)
  const lamp = await connect(program.mqtt, 'lamp', { keep: 3600 })
  t.after(() => lamp.socket.destroy())
  await lamp.subscribe('lamp/set', 1)
  lamp.answerWith(0)
  await ask('/clients/viewer/subscriptions', 'POST', { filter: '#', qos: 1, create: true })
  await openView(page, 'device', 'id=lamp')

  await t.test('other recipients do not count', async () => {
    await publish(page, 'lamp/set', 'on')
    await showsAll(page, 'Published to lamp/set Acknowledged Show')
    await publish(page, 'lamb/set', 'on')
    await showsAll(page, 'This device was no recipient: it has no subscription that matches the topic.')
  })

  await t.test('the dialog waits for a response', async () => {
    await click(page, 'button', 'Send a message…')
    await page.select('dialog [name=expiry]', '60')
    await page.locator('dialog [name=response_topic]').fill('lamp/state')
    await looksRight(page, 'publish-request')
    await click(page, 'dialog button', 'Publish')
    await until('the response is shown', async () => {
      lamp.publish('lamp/state', '<i>lit')
      return (await textOf(page)).includes('Response: <i>lit')
    })
  })

  await t.test('the outcome does not follow to another device', async () => {
    await openView(page, 'device', 'id=viewer')
    await showsAll(page, 'viewer')
    await lists(page, '.last-sent')
  })

  await t.test('after a lost answer, the dialog says that the message may have gone out', async () => {
    await page.evaluate(() => {
      const { fetch } = window
      window.fetch = (url, init) =>
        String(url).endsWith('/publish') ? Promise.reject(new Error()) : fetch(url, init)
    })
    await publish(page, 'lamp/set', 'off')
    await showsAll(page, 'The message may have gone out.')
  })
})

test('the Publish dialog asks before it loses something', async (t) => {
  const program = await Program.start(undefined, ['--limits-memory', '64MiB', '--retain-max-messages', '1'])
  const page = await visit(t, program)
  const ask = asker(page)
  const closed = () => page.waitForSelector('dialog', { hidden: true })
  const retained = async () => (await ask('/retained?filter=lamp/%23')).items.length
  await openView(page, 'topics')

  await t.test('an empty retained message needs a confirmation if it deletes one', async () => {
    await publish(page, 'lamp/mode', '', true)
    await closed()
    await showsAll(page, 'Published to lamp/mode No recipient')
    await publish(page, 'lamp/mode', 'eco', true)
    await closed()
    await publish(page, 'lamp/mode', '', true)
    await showsAll(page, 'An empty payload with Retain deletes the retained message on lamp/mode.')
    await looksRight(page, 'publish-delete')
    await click(page, 'dialog button', 'Publish')
    assert.equal(await retained(), 1)
    await click(page, 'dialog [name=delete]')
    await click(page, 'dialog button', 'Publish')
    await closed()
    assert.equal(await retained(), 0)
  })

  await t.test('a message that was delivered, but not retained, is not offered again', async () => {
    await ask('/publish', 'POST', { topic: 'lamp/mode', payload: 'eco', retain: true })
    await publish(page, 'lamp/colour', 'red', true)
    await notified(page, 'the message was delivered, but not retained')
    assert.doesNotMatch(await textOf(page), /without tracking/)
    await click(page, 'dialog button', 'Cancel')
  })

  await t.test('with a full ledger, it says why and offers to publish without tracking', async () => {
    await ask('/clients/lamp/subscriptions', 'POST', { filter: 'lamp/set', qos: 1, create: true })
    const command = { topic: 'lamp/set', payload: 'on', qos: 1, track: true }
    let accepted = 0
    for (const size of [60_000, 2000, 0]) {
      const correlation = 'x'.repeat(size) // the ledger keeps it, so few messages fill it
      while (await ask('/publish', 'POST', { ...command, correlation }).catch(() => false)) accepted++
    }
    await publish(page, 'lamp/set', 'off')
    await showsAll(page, 'Not published.', 'too many tracked messages wait for their outcomes')
    await looksRight(page, 'publish-full')
    await click(page, 'dialog [name=untracked]')
    await click(page, 'dialog button', 'Publish')
    await showsAll(page, 'Published to lamp/set Not tracked, so its outcome is unknown.')
    assert.equal((await ask('/clients/lamp')).queued, accepted + 1)
  })

  await t.test('during a rolling upgrade, it publishes without tracking and warns', async () => {
    const { queued } = await ask('/clients/lamp')
    const detail = 'messages cannot be tracked until all nodes of the cluster have been upgraded'
    await page.setRequestInterception(true)
    page.on('request', (request) =>
      request.postData()?.includes('"track":true')
        ? request.respond({ status: 409, body: JSON.stringify({ status: 409, field: 'track', detail }) })
        : request.continue(),
    )
    await publish(page, 'lamp/set', 'dim')
    await showsAll(page, 'Not tracked, so its outcome is unknown. Messages cannot be tracked until')
    assert.equal((await ask('/clients/lamp')).queued, queued + 1)
  })
})
