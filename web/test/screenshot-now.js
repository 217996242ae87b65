// Writes the pictures of Now and Devices: a home in which three devices need attention.
import { asker, launch, logIn, newPage, openView, showsAll } from './browser.js'
import { Home } from './home.js'
import { Program } from './program.js'

const images = new URL('../../docs/images/', import.meta.url).pathname
const program = await Program.init('tcp')
const browser = await launch()
const page = await newPage(browser)
const home = new Home(program.mqtt, asker(page))
try {
  await page.setViewport({ width: 1280, height: 640 })
  await logIn(page, program)
  await home.start()
  for (const name of Object.keys(home.clients).filter((it) => it.startsWith('shellyplus')))
    await program.ctl('user', 'remove', name)
  home.discoverNodes()
  await home.breakThree()
  await showsAll(
    page,
    'freezer and 2 more need attention.',
    'Self-test Both passing',
    'Low battery',
    '19.5 °C',
  )
  await page.screenshot({ path: `${images}now.webp`, quality: 80 })
  await openView(page, 'devices', 'parent=zigbee')
  await showsAll(page, 'Battery low')
  await page.screenshot({ path: `${images}devices.webp`, quality: 80 })
} finally {
  home.stop()
  await browser.close()
  await program.remove()
}
