// Lists the earlier messages of a topic in Chromium.
import assert from 'node:assert/strict'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  asker,
  click,
  enterTime,
  looksRight,
  notified,
  openView,
  showsAll,
  textOf,
  visit,
} from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

test('the earlier messages of a topic', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#'])
  const page = await visit(t, program)
  await page.emulateTimezone('Asia/Tokyo')
  // Three bursts, each in a second of its own.
  const device = await connect(program.mqtt, 'thermometer')
  for (const burst of [0, 15, 30]) {
    for (let n = burst + 1; n <= burst + 15; n++) device.publish('home/attic', JSON.stringify({ n }))
    await device.subscribe('nothing') // the broker has then read the messages
    const second = Math.floor(Date.now() / 1000)
    await until('the next second begins', async () => Date.now() / 1000 >= second + 1.1)
  }
  await device.end()
  const { items } = await asker(page)('/messages?filter=home/attic')
  /** Waits until the list shows these messages. @param {number} first @param {number} last */
  const lists = (first, last) =>
    until(`the list goes from ${first} to ${last}`, async () => {
      const rows = await page.$$eval('.recorded li > button > span', (all) => all.map((it) => it.textContent))
      const numbers = rows.map((text) => Number(text?.match(/\d+/g)?.at(-1)))
      assert.deepEqual([numbers[0], numbers.at(-1), numbers.length], [first, last, first - last + 1])
      return true
    })

  await t.test('are listed in pages, the newest first', async () => {
    await openView(page, 'topics', 'topic=home/attic')
    await click(page, 'button', 'List messages')
    await lists(45, 26)
    assert.equal(
      await page.$eval('.recorded li time', (it) => it.dateTime),
      new Date(items[44].at).toISOString(),
    )
    await click(page, 'button', 'Older')
    await lists(25, 6)
    await click(page, 'button', 'Older')
    await lists(5, 1)
    await click(page, 'button', 'Newer')
    await lists(25, 6)
    await click(page, '.recorded li > button')
    await showsAll(page, 'n: 25', '45 messages in the last month')
  })

  await t.test('have a start and an end in local time', async () => {
    await click(page, '.recorded label', 'custom')
    for (const [key, { at }] of Object.entries({ from: items[15], to: items[29] })) {
      const inTokyo = new Date(Date.parse(at) + 9 * 3_600_000).toISOString().slice(0, 19)
      await enterTime(page, key, inTokyo)
    }
    await lists(30, 16)
    await showsAll(page, '15 messages from', 'lowest 16, highest 30', 'n: 45')
    await click(page, '.recorded li:nth-child(2) > button')
    await looksRight(page, 'earlier')
  })

  await t.test('are exported and replayed for the same period', async () => {
    const downloadPath = join(program.folder, 'downloads')
    await mkdir(downloadPath)
    const session = await page.createCDPSession()
    await session.send('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath })
    await click(page, 'button', 'Export JSON lines')
    const text = await until('it is saved', () => readFile(join(downloadPath, 'home_attic.jsonl'), 'utf8'))
    const lines = text.trim().split('\n')
    assert.deepEqual(
      lines.map((line) => JSON.parse(line)),
      items.slice(15, 30),
    )
    await click(page, 'button', 'Replay…')
    await click(page, 'dialog button', 'Replay')
    await notified(page, 'Replayed 15 messages')
  })

  await t.test('have the start of a link that is opened next', async () => {
    await openView(page, 'topics', 'topic=home/attic&period=custom&from=2020-01-01T00:00:00Z')
    await showsAll(page, '45 messages from 1 Jan 2020')
    const values = await page.$$eval('.range input', (all) => all.map((it) => it.value))
    assert.deepEqual(values, ['2020-01-01', '09:00:00', '', ''])
  })

  await t.test('take a date alone as the whole day, and refuse an end before the start', async () => {
    await enterTime(page, 'to', '2020-01-01')
    await showsAll(page, '0 messages from 1 Jan 2020, 09:00:00 until 1 Jan 2020, 23:59:59')
    await enterTime(page, 'to', '2019-12-31')
    await page.waitForSelector('.range .field-error')
    await showsAll(page, 'The end is before the start.')
    assert.doesNotMatch(await textOf(page), /T\d\d:\d\d/)
    await looksRight(page, 'period-reversed')
  })

  await t.test('show their page, and a value that has not changed', async () => {
    await openView(page, 'topics', 'topic=home/attic&list=1')
    await showsAll(page, 'Page 1 of 3')
    await click(page, 'button', 'Older')
    await showsAll(page, 'Page 2 of 3')
    for (const payload of ['shut', 'shut', 'shut'])
      await program.ctl('message', 'publish', 'home/door', payload, '--qos', '1')
    await openView(page, 'topics', 'topic=home/door&list=1')
    await showsAll(page, '3 messages')
    await page.waitForFunction(
      () =>
        [...document.querySelectorAll('.recorded li code')].filter((it) => it.textContent === 'shut')
          .length === 3,
    )
  })

  await t.test('are decoded if they are Sparkplug B', async () => {
    const node = await connect(program.mqtt, 'node')
    const name = [0x0a, 4, ...Buffer.from('flow')]
    const valueOfAlias1 = (/** @type {number} */ value) => [0x10, 1, 0x20, 3, 0x50, value]
    const message = (/** @type {number[]} */ metric) => Buffer.from([0x12, metric.length, ...metric])
    node.publish('spBv1.0/plant/NBIRTH/pump', message([...name, ...valueOfAlias1(1)]))
    for (const value of [7, 8]) node.publish('spBv1.0/plant/NDATA/pump', message(valueOfAlias1(value)))
    await node.end()
    await openView(page, 'topics', 'topic=spBv1.0/plant/NDATA/pump&list=1')
    await showsAll(page, 'flow 7 → 8')
  })
})
