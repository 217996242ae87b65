package compare

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Table formats results as a text table, grouped by delivery guarantee. The results must share one job and one TLS
// setting.
//
// The last columns normally show connections, latencies and losses. They show battery life instead if the parameter
// radio is true or the job sends no messages, provided that an estimate is possible.
func Table(j Job, results []*Result, radio bool) string {
	if len(results) == 0 {
		return ""
	}
	var b strings.Builder
	over := ""
	if results[0].TLS {
		over = " (TLS)"
	}
	fmt.Fprintf(&b, "%s%s: %s\n", j.Name, over, j.about(results[0]))
	radio = results[0].Hours > 0 && (radio || results[0].Messages == 0)
	fmt.Fprintf(&b, "%-12s %7s %8s %7s %7s %5s", "", "sent", "received", "total", "packets", "trips")
	if radio {
		fmt.Fprintf(&b, " %5s", "wakes")
		for _, x := range Radios() {
			fmt.Fprintf(&b, " %6s", x.Name)
		}
	} else {
		fmt.Fprintf(&b, " %5s %6s %4s %4s %5s", "conns", "median", "p99", "lost", "again")
	}
	b.WriteString("\n")
	for g := AtMostOnce; g <= ExactlyOnce; g++ {
		head := g.String() + "\n"
		for _, r := range results {
			if r.Guarantee != g {
				continue
			}
			b.WriteString(head)
			head = ""
			r.row(&b, radio)
		}
	}
	return b.String()
}

// about returns j.About, adjusted to the number of messages actually sent in r.
func (j Job) about(r *Result) string {
	if r.Messages == j.count || r.Messages == 0 {
		return j.About
	}
	return strings.Replace(j.About, strconv.Itoa(j.count), strconv.Itoa(r.Messages), 1)
}

func (r *Result) row(b *strings.Builder, radio bool) {
	fmt.Fprintf(b, "  %-10s %7d %8d %7d %7d %5d", r.Transport, r.Sent, r.Received, r.Total, r.Packets, r.RoundTrips)
	if radio {
		fmt.Fprintf(b, " %5d", r.WakeUps)
		for _, x := range Radios() {
			fmt.Fprintf(b, " %6.0f", r.Battery[x.Name])
		}
	} else {
		fmt.Fprintf(b, " %5d %6s %4s %4d %5d", r.Connections, milliseconds(r.Median), milliseconds(r.P99), r.Lost, r.Repeated)
	}
	b.WriteString("\n")
}

// milliseconds formats a duration with three digits at least.
func milliseconds(ms float64) string {
	switch {
	case ms < 10:
		return strconv.FormatFloat(ms, 'f', 2, 64)
	case ms < 100:
		return strconv.FormatFloat(ms, 'f', 1, 64)
	}
	return strconv.FormatFloat(ms, 'f', 0, 64)
}

// Legend explains the columns of all tables, and says how the results were measured.
func Legend(results []*Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, `sent, received: bytes above TCP. total: both, and %d bytes of TCP/IP per packet.
packets: TCP segments, with the close. trips: round trips. conns: connections.
median, p99: milliseconds until the receiver has the message.
again: duplicate messages. wakes: radio wake-ups.
Wi-Fi, LTE-M, NB-IoT: estimated days with %d mAh.
`, packetHeaders, batteryCapacity)
	if i := slices.IndexFunc(results, func(r *Result) bool { return r.TLS }); i >= 0 {
		fmt.Fprintf(&b, `
TLS 1.3 with the key exchange %s and one ECDSA P-256 certificate.
Devices resume their sessions. Otherwise the certificates are sent each time,
which takes several kB for a public server.
`, results[i].KeyExchange)
	}
	if i := slices.IndexFunc(results, func(r *Result) bool { return r.Hours > 0 }); i >= 0 {
		fmt.Fprintf(&b, `
Pauses last up to %s s (--pause). Short ones hide TCP's delayed ACKs, up to
a third of all packets, MQTT's pings at QoS 0, and HTTP/2's changing date. With
any pause, no router or server here closes an idle connection.
`, strconv.FormatFloat(results[i].Pause, 'f', -1, 64))
	}
	if slices.ContainsFunc(results, func(r *Result) bool { return r.Estimated }) {
		fmt.Fprintf(&b, `
This system does not count TCP segments. packets and total are estimates from
reads and writes, and %d packets per connection; they omit most ACKs.
`, openAndClose)
	}
	return b.String()
}

// WriteJSON writes all results, and the parameters of the battery estimates.
func WriteJSON(w io.Writer, results []*Result) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	err := e.Encode(struct {
		Results []*Result `json:"results"`
		Battery int       `json:"battery_mah"`
		Radios  []Radio   `json:"radios"`
	}{results, batteryCapacity, Radios()})
	if err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	return nil
}
