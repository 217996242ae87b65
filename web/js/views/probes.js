import { join, listed, probeList, probeQueries } from '../parts/probe-list.js'
import { view } from '../view.js'

export default view({
  title: 'Probes',
  style: true,
  needs: probeQueries,
  draw: ({ probes, day, figures }, page) =>
    probeList(listed(join(probes?.items ?? [], day, figures), page), page),
})
