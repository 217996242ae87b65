// Opens a result of `myelin compare` on the page, in Chromium.
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { launch, newPage } from './browser.js'
import { myelin, Program, until } from './program.js'

test('a comparison as a chart', async (t) => {
  const program = await Program.start(
    (port) => `probes: [{name: broker, target: "mqtt://127.0.0.1:${port}"}]\n`,
  )
  t.after(() => program.remove())
  const browser = await launch()
  t.after(() => browser.close())
  const page = await newPage(browser)
  await page.setViewport({ width: 1280, height: 900 })
  /** @type {string[]} */
  const faults = []
  page.on('pageerror', (error) => faults.push(String(error)))

  const text = await myelin(
    ...[
      'compare',
      '--short',
      '--json',
      '--job',
      'report',
      '--transport',
      'mqtt5-qos1',
      '--transport',
      'http1',
    ],
  )
  const [result] = JSON.parse(text).results
  const [good, bad] = [join(program.folder, 'result.json'), join(program.folder, 'bad.json')]
  await writeFile(good, `\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le') // as Windows PowerShell does
  await writeFile(bad, '{"results": [{"job": 1}]}')

  /** @param {string} file @param {string[]} wanted */
  const opens = async (file, ...wanted) => {
    const input = await page.waitForSelector('main.compare input[type=file]')
    await /** @type {import('puppeteer-core').ElementHandle<HTMLInputElement>} */ (input).uploadFile(file)
    await until(`the page shows ${wanted}`, async () => {
      const all = await page.$eval('body', (body) => body.innerText.replace(/\s+/g, ' '))
      const missing = wanted.filter((it) => !all.includes(it))
      if (missing.length) throw new Error(`missing ${missing} in ${all}`)
      return true
    })
  }
  await page.goto(String((await program.ctl('open')).match(/http\S+/)?.[0]))
  await page.waitForSelector('main.now .view h1')
  await page.evaluate(() => void (location.hash = '#/compare'))
  await opens(bad, 'bad.json does not contain the output')
  await opens(good, 'mqtt5-qos1', 'http1-new', 'at least once', `${result.round_trips}`, 'Battery, Wi-Fi')
  await opens(good, 'With TCP/IP headers', 'key exchange X25519')
  const widths = await page.$$eval('.bar', (all) => all.map((it) => it.getBoundingClientRect().width))
  assert.ok(widths.length > 10 && Math.max(...widths) > 2 * Math.min(...widths), `bars of ${widths}`)
  if (process.env.SCREENSHOT) await page.screenshot({ path: process.env.SCREENSHOT })
  assert.deepEqual(faults, [])
})
