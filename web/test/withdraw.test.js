// An operator sends commands to an offline device, and withdraws the wrong ones.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asker, click, looksRight, notified, openView, showsAll, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

test('waiting messages are withdrawn on the page of a device', async (t) => {
  const program = await Program.init()
  const page = await visit(t, program)
  const ask = asker(page)
  const { ca } = await ask('/access/authority')
  const { password } = JSON.parse(await program.ctl('user', 'add', 'freezer', '--json'))
  const device = await connect(program.mqtt, 'freezer', { user: 'freezer', password, ca, keep: 3600 })
  t.after(() => device.socket.destroy())
  await program.ctl('subscription', 'add', 'freezer', 'devices/freezer/set/#')
  /** @param {string} topic @param {string} payload */
  const send = (topic, payload) =>
    program.ctl('message', 'publish', '--qos', '1', `devices/freezer/set/${topic}`, payload)
  /** @param {string} label */
  async function confirm(label) {
    await click(page, 'dialog button', label)
    await page.waitForSelector('dialog', { hidden: true })
  }
  /** @param {string[]} wanted */
  const lists = (...wanted) =>
    until(`the queue has ${wanted}`, async () => {
      const payloads = await page.$$eval('.queue li code:last-of-type', (all) =>
        all.map((it) => it.textContent),
      )
      assert.deepEqual(payloads, wanted)
      return true
    })
  /** @param {string} qos */
  async function publish(qos) {
    await click(page, 'button', 'Send a message…')
    await page.locator('dialog [name=topic]').fill('devices/freezer/set/mode')
    await page.locator('dialog [name=payload]').fill('defrost')
    await page.select('dialog [name=qos]', qos)
    await confirm('Publish')
  }

  await t.test('the Publish dialog says who gets a message', async () => {
    await openView(page, 'device', 'name=freezer')
    await publish('1') // the device does not acknowledge it
    await notified(page, 'Published to devices/freezer/set/mode. Sent to 1 client.')
    await device.end()
    await showsAll(page, 'Offline')
    await publish('0')
    await notified(page, 'No client received it.')
    await publish('1')
    await notified(page, 'Queued for 1 offline client.')
  })

  await t.test('one message is withdrawn', async () => {
    await send('temperature', '<b>18')
    await send('light', 'on')
    await lists('defrost', '<b>18', 'on')
    await looksRight(page, 'withdraw-queue')
    await click(page, '.queue li:nth-child(2) button', 'Withdraw…')
    await showsAll(page, 'Withdraw this message? devices/freezer/set/temperature <b>18')
    await confirm('Withdraw')
    await notified(page, 'Withdrew 1 message.')
    await lists('defrost', 'on')
  })

  await t.test('the messages of one topic are withdrawn', async () => {
    await click(page, 'button', 'Withdraw all…')
    await page.locator('dialog [name=topic]').fill('devices/+/set/light')
    await confirm('Withdraw')
    await lists('defrost')
  })

  await t.test('a message that arrives after the question stays', async () => {
    await click(page, 'button', 'Withdraw all…')
    await showsAll(
      page,
      'This removes the 1 message that is waiting now.',
      '1 message is already on the way, and cannot be withdrawn: devices/freezer/set/mode.',
    )
    await looksRight(page, 'withdraw-dialog')
    await send('temperature', '4')
    await confirm('Withdraw')
    await notified(page, 'Withdrew 1 message. 1 message is already on the way')
    await lists('4')
  })

  await t.test('a retained copy is named, and deleted on request', async () => {
    const topic = 'devices/freezer/set/<i>door'
    const retain = () => program.ctl('message', 'publish', '--qos', '1', '--retain', topic, 'open')
    const retained = async () => (await ask('/retained?filter=devices/%23')).items.length
    await retain()
    await lists('4', 'open')
    await click(page, '.queue li:nth-child(2) button', 'Withdraw…')
    await showsAll(page, `The device can still get the retained copy on ${topic} whenever it subscribes.`)
    await looksRight(page, 'withdraw-retained')
    await confirm('Withdraw')
    await notified(page, `The device can still get the retained copy on ${topic}.`)
    assert.equal(await retained(), 1)

    await lists('4')
    await retain()
    await lists('4', 'open')
    await click(page, 'button', 'Withdraw all…')
    await click(page, 'dialog [name=delete_retained]')
    await confirm('Withdraw')
    await notified(page, `Deleted the retained copy on ${topic}.`)
    assert.equal(await retained(), 0)
  })
})
