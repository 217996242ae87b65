// Writes the pictures of the home of `make home`: who sends what to whom, and Now with values and a fault.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { launch, openView, showsAll } from './browser.js'

const root = new URL('../../', import.meta.url).pathname
const folder = await mkdtemp(join(tmpdir(), 'myelin-home-'))
const home = spawn(join(root, 'bin/home'), ['-data', folder], {
  cwd: root,
  stdio: ['ignore', 'pipe', 'inherit'],
})
const browser = await launch()
try {
  const page = await browser.newPage()
  await page.setViewport({ width: 1280, height: 860 })
  for await (const line of createInterface(home.stdout)) {
    if (!line.includes('http://')) continue
    await page.goto(line.trim())
    break
  }
  await page.evaluate(() => void (location.hash = '#/topology'))
  await page.waitForSelector('main .view > :not(.waiting)')
  await new Promise((resolve) => setTimeout(resolve, 10_000)) // each device has published something
  const picture = await page.screenshot({ type: 'webp', quality: 80 })
  await writeFile(join(root, 'docs/images/home.webp'), picture)
  console.log(`docs/images/home.webp: ${Math.round(picture.length / 1000)} KB`)
  await page.setViewport({ width: 1280, height: 480 })
  await openView(page, 'now')
  await page.waitForSelector('.problem a[href$=cellar-meter]', { timeout: 300_000 }) // after its third broken connection
  await showsAll(
    page,
    'cellar-meter disconnects frequently',
    '1 is not online',
    'bath-heater Disconnected',
    '°C',
  )
  await page.screenshot({ path: join(root, 'docs/images/values.webp'), quality: 80 })
} finally {
  await browser.close()
  home.kill('SIGINT')
  await once(home, 'exit')
  await rm(folder, { recursive: true })
}
