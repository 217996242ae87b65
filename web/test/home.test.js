// The page shows the owner of a home what matters, and nothing that misleads.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { assistantID, Home } from './home.js'
import { Program, until } from './program.js'

test('a home of 32 devices', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const home = new Home(program.mqtt, asker(page))
  t.after(() => home.stop())
  await home.start()
  /** @param {RegExp} pattern */
  const lacks = async (pattern) => assert.doesNotMatch(await textOf(page), pattern)

  await t.test('Now counts the devices, and shows their values', async () => {
    await showsAll(page, '29 of 32 devices are online.', 'Low battery: bath.', 'pond Disconnected')
    await showsAll(page, 'bath 23.5 °C', 'Back door Open', 'Also online hass')
    await looksRight(page, 'home-values')
  })

  await t.test('the list has all devices, with the values that matter', async () => {
    await openView(page, 'devices', 'sort=name')
    await showsAll(
      page,
      'Power 40 W · POWER On',
      'Output On · Power 60 W',
      'Aqara MCCGQ11LM',
      'Occupancy Detected',
    )
    await showsAll(page, 'Contact Open · Battery 91 %', 'Temperature 23.5 °C', 'Battery low: 8 %')
    assert.match(await textOf(page), /soil .* TV .* washer .* Back door .* bath .* Desk lamp/)
    await lacks(/Waiting|Apparent/)
    await looksRight(page, 'home-devices')
    assert.equal(await page.$eval('.search select', (it) => it.length), 4)
    await page.select('.search select', 'messages')
    await page.waitForSelector('option[value=rate_in]')
  })

  await t.test('an alarm is red and first, without a rule', async () => {
    const report = (/** @type {boolean} */ water_leak) =>
      home.clients.zigbee.publish('zigbee2mqtt/leak', JSON.stringify({ battery: 95, water_leak }))
    report(true)
    await openView(page, 'devices', 'sort=name')
    await showsAll(page, 'It reports a leak')
    await openView(page, 'device', 'name=leak')
    await showsAll(page, 'It reports a leak: water_leak is true', 'Leak Wet Alarm', 'water_leak = true')
    await openView(page, 'now')
    await showsAll(page, 'leak reports a leak.', 'Nobody was notified.', 'leak Leak detected')
    assert.equal(await page.$('.problem'), null)
    await looksRight(page, 'home-hazard')
    report(false)
  })

  await t.test('a device has all its values, and each leads to its own chart', async () => {
    await openView(page, 'device', 'name=washer')
    await showsAll(page, 'Power 188 W')
    await lacks(/RSSI 70/)
    await click(page, 'button', 'All 10 values')
    await showsAll(page, 'RSSI 70')
    await click(page, '.value a[href$="ENERGY.Power"]')
    await page.waitForSelector('.recorded select')
    assert.equal(await page.$eval('.recorded select', (it) => it.value), 'ENERGY.Power')
  })

  await t.test('commands are no values, and a log has no colour codes', async () => {
    await openView(page, 'device', 'name=hass')
    await showsAll(page, 'Status online', 'Messages are not queued while the device is offline.')
    await lacks(/brightness 180/i)
    await openView(page, 'device', 'name=attic')
    await showsAll(page, 'debug [D][sensor:094]: Sending state ')
  })

  await t.test('settings are copied only with a password, and without TLS have no certificate', async () => {
    await openView(page, 'device', 'name=washer')
    await showsAll(page, 'User washer', 'Replace…')
    await lacks(/Copy for|Certificate/)
    await click(page, 'button', 'Replace…')
    await click(page, 'dialog button', 'Create password')
    const copied = await page.evaluateHandle(() => {
      /** @type {string[]} */
      const all = []
      navigator.clipboard.writeText = async (text) => void all.push(text)
      return all
    })
    await click(page, 'button', 'Copy for Tasmota')
    assert.match((await copied.jsonValue())[0], /MqttPassword (?!PASSWORD)\w+;/)
  })

  await t.test('a topic has its last payload from the history, and one chart', async () => {
    await openView(page, 'topics', 'topic=zigbee2mqtt/bath')
    await showsAll(page, 'temperature: 23.5', 'from zigbee', 'Subscribers hass')
    await lacks(/, retained|Keys…|\$forward/)
    home.report()
    await click(page, 'label', 'live')
    await showsAll(page, 'compare')
    assert.equal((await page.$$('m-lines')).length, 1)
  })

  await t.test('a plain message is not called retained, and does not hide the retained one', async () => {
    home.clients.hass.publish('cmnd/dryer/POWER', 'BLINK', true)
    await openView(page, 'topics', 'topic=cmnd/dryer/POWER')
    await showsAll(page, ', retained', 'BLINK')
    home.clients.dryer.publish('cmnd/dryer/POWER', '')
    await showsAll(page, 'from dryer', 'New subscribers receive this message. BLINK')
    await lacks(/, retained/)
    await looksRight(page, 'home-retained')
  })

  await t.test('the topology calls a client by the name of its device', async () => {
    await openView(page, 'topology')
    await until('hass is a subscriber', async () => {
      home.report()
      return (await page.$eval('.node.subscribers code', (it) => it.textContent)) === 'hass'
    })
    await lacks(new RegExp(assistantID))
  })

  await t.test('Now names a device, and fits eight problems on one screen', async () => {
    await home.breakThree()
    for (const name of ['garden-pump', 'hass', 'office', 'porch-light', 'washer']) await home.unplug(name)
    await page.setViewport({ width: 1280, height: 900 })
    await openView(page, 'now')
    await showsAll(page, 'freezer and 7 more need attention.', 'of 32 devices are online', 'stairs')
    await lacks(/probe|It is offline|None/i)
    assert.equal((await page.$$('.problem')).length, 8)
    assert.ok(await page.$eval('.problems', (it) => it.getBoundingClientRect().bottom <= innerHeight))
    assert.ok(await page.$$eval('.names [data-start]', (all) => all.every((it) => it.clientHeight <= 1)))
    await looksRight(page, 'home-now')
  })

  await t.test('an alert is a sentence, and a refusal is explained once', async () => {
    await openView(page, 'alerts')
    await showsAll(page, 'hass has been offline for')
    await lacks(/runs failed|this machine|Locations|Silences/)
    await page.waitForSelector('.firing a[href$="device?name=user%3Ahass"]')
    await openView(page, 'probes')
    await showsAll(page, 'hass Missing')
    await openView(page, 'device', 'name=boiler')
    await showsAll(page, 'from 127.0.0.1. Wrong user name or password.')
    await lacks(/Bad user name/)
  })

  await t.test('the history is a forward only while it does not work', async () => {
    await openView(page, 'forwards')
    await showsAll(page, 'No bridges or sinks')
    await lacks(/history/)
    await home.ask('/forwards/history/pause', 'POST')
    await showsAll(page, 'history is paused')
  })
})
