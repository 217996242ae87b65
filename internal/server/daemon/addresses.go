package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// addressCheck is the time between two checks of the machine's addresses.
const addressCheck = 30 * time.Second

// network is what the system says about the addresses of this machine.
type network struct {
	addresses []string // IPv4 first
	err       error    // why addresses are missing
}

// readNetwork returns the addresses of this machine. It omits public IPv6 addresses, because most last only a day.
func readNetwork() network {
	interfaces, err := net.Interfaces()
	if err != nil {
		return network{err: err}
	}
	var n network
	var v4, v6 []string
	for _, i := range interfaces {
		if i.Flags&net.FlagRunning == 0 {
			continue
		}
		addresses, err := i.Addrs()
		if err != nil {
			n.err = fmt.Errorf("%s: %w", i.Name, err)
		}
		for _, a := range addresses {
			switch subnet, ok := a.(*net.IPNet); {
			case !ok || !subnet.IP.IsGlobalUnicast():
			case subnet.IP.To4() != nil:
				v4 = append(v4, subnet.IP.String())
			case subnet.IP.IsPrivate():
				v6 = append(v6, subnet.IP.String())
			}
		}
	}
	n.addresses = append(v4, v6...)
	return n
}

// machineAddresses returns the addresses of this machine. It ignores errors, which watchAddresses logs.
func machineAddresses() []string { return readNetwork().addresses }

// problem describes why devices may be unable to reach this machine, or returns the zero value if all is well. The
// argument lists the machine's earlier addresses, if known. The first of them is the address with which devices were
// configured.
func (n network) problem(former []string) accounts.AddressProblem {
	if n.err != nil {
		return accounts.AddressProblem{
			Text: fmt.Sprintf("The broker cannot read the addresses of this machine (%v).", n.err),
			Hint: "Under systemd, add AF_NETLINK to RestrictAddressFamilies. Otherwise add the address to tls.names.",
		}
	}
	if len(n.addresses) == 0 {
		return accounts.AddressProblem{
			Text: "This machine has no address that devices can reach.",
			Hint: "Connect this machine to a network before you add devices. You do not need to restart the broker.",
		}
	}
	if len(former) == 0 || slices.Contains(n.addresses, former[0]) {
		return accounts.AddressProblem{}
	}
	// Report a change only if there is a new address. Otherwise the old address's interface may just not be up yet.
	for _, address := range n.addresses {
		if !slices.Contains(former, address) {
			return accounts.AddressProblem{
				Text: fmt.Sprintf("The address of this machine has changed from %s to %s.", former[0], address),
				Hint: fmt.Sprintf("Configure your router to always assign it %s, or enter %s in each device and restart the broker.",
					former[0], address),
			}
		}
	}
	return accounts.AddressProblem{}
}

// usesMachineAddresses reports whether the settings shown for devices use the machine's addresses instead of hosts from
// the configuration.
func usesMachineAddresses(c config.Config) bool {
	const anyAddress = "*"
	return len(c.TLS.Names) == 0 && slices.Contains(listenerHosts(c, []string{anyAddress}), anyAddress)
}

// addressProblem describes why devices may be unable to reach this broker. To detect a change of address, it compares
// the machine's addresses with those in the certificate from the broker's own authority. This works even across a
// restart. If the broker has no such authority, the only problem reported is a failure to read the addresses.
func (d *daemon) addressProblem(n network) accounts.AddressProblem {
	authority, ok := d.issuer.(*certs.Authority)
	if ok && usesMachineAddresses(d.Started) {
		return n.problem(authority.FirstAddresses())
	}
	if n.err != nil && len(d.Started.TLS.Names) == 0 {
		return n.problem(nil)
	}
	return accounts.AddressProblem{}
}

// watchAddresses logs when a problem with the machine's addresses begins, and when it ends.
func (d *daemon) watchAddresses(ctx context.Context) {
	if _, err := os.Hostname(); err != nil {
		d.Log.Warn("the name of this machine is unknown", "err", err, "hint", "if devices use the name, add it to tls.names")
	}
	var logged accounts.AddressProblem
	for {
		n := readNetwork()
		problem := d.addressProblem(n)
		switch {
		case problem == logged:
		case problem.Text == "":
			d.Log.Info("devices can find the broker", "address", deviceHosts(d.Started, n.addresses)[0])
		default:
			d.Log.Warn("devices may not find the broker", "reason", problem.Text, "hint", problem.Hint)
		}
		logged = problem
		if clock.Sleep(ctx, addressCheck) != nil {
			return
		}
	}
}
