// Shows a cluster of three real nodes on the page, in Chromium.
import { test } from 'node:test'
import { launch, looksRight } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program, until } from './program.js'

test('the nodes of a cluster', { timeout: 300_000 }, async (t) => {
  const addresses = new Set()
  while (addresses.size < 3) addresses.add(`127.0.0.1:${await freePort()}`)
  const nodes = await Promise.all(
    [...addresses].map(async (address, i) => {
      const node = await Program.start(
        (port) => `probes: [{name: broker, target: "mqtt://127.0.0.1:${port}"}]\n`,
        [
          ...['--cluster-name', `n${i}`, '--cluster-listen', address, '--join', [...addresses].join()],
          ...['--queue-max-messages', i === 1 ? '50' : '100'],
        ],
      )
      t.after(() => node.remove())
      return node
    }),
  )
  const browser = await launch()
  t.after(() => browser.close())
  const page = await browser.newPage()
  await page.setViewport({ width: 1280, height: 900 })
  /** @param {string[]} wanted */
  const shows = (...wanted) =>
    until(`the page shows ${wanted}`, async () => {
      const all = await page.$eval('body', (body) => body.innerText.replace(/\s+/g, ' '))
      if (!wanted.every((it) => all.includes(it))) throw new Error(all)
      return true
    })

  await page.goto(String((await nodes[0].ctl('open')).match(/http\S+/)?.[0]))
  await page.locator('.rail a[href="#/settings"]').click()
  await page.locator('.tabs a[href="#/cluster"]').click()
  await shows(
    'All 3 nodes are ready',
    'n0 (this node) ready',
    'settings differ: monitor.config, queue.max_messages',
  )
  await shows('runs the monitor', 'can take over the monitor')

  const lamp = await connect(nodes[1].mqtt, 'lamp', { keep: 3600 })
  t.after(() => lamp.socket.destroy())
  await lamp.subscribe('lamp/set')
  await page.evaluate(() => void (location.hash = '#/devices'))
  await shows('lamp 127.0.0.1 Online')
  await page.evaluate(() => void (location.hash = '#/device?id=lamp'))
  await shows('Online for', 'Node n1', 'Subscribed to lamp/set')
  await page.evaluate(() => void (location.hash = '#/cluster'))

  await until('a drain begins', () => nodes[0].ctl('cluster', 'drain', 'n2').then(() => true)) // not during an election
  await shows('2 of 3 nodes are ready', 'n2 drained')
  await nodes[2].stop()
  await shows('n2 unreachable')
  await looksRight(page, 'cluster')
  await page.evaluate(() => void (location.hash = '#/devices'))
  await shows('Node n2 is unreachable. Devices that use only that node')
  await looksRight(page, 'devices-node-down')
  await page.evaluate(() => void (location.hash = '#/now'))
  await shows('The broker needs attention.', 'Node n2 is unreachable', 'Nodes 2 of 3 ready')
  await looksRight(page, 'now-node-down')
})
