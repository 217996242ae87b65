package devices

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// addRefusals attaches each refusal to its device, whose next login ends it. A refused client is a stranger if it is no
// device, or if it keeps its identifier while its user logs in with another one. clients has the index of the device
// with each identifier, or -1.
func (r *roster) addRefusals(refusals []judge.Finding, clients map[string]int32) {
	type origin struct{ user, host string }
	usedOnce := map[origin]int{}
	for _, f := range refusals {
		if f.Count == 1 {
			usedOnce[origin{f.User, cause.Host(f.Address)}]++
		}
	}
	for _, f := range refusals {
		isOneOfMany := f.Count == 1 && usedOnce[origin{f.User, cause.Host(f.Address)}] > 1
		keepsID := f.ClientID != "" && !visits.IsAssigned(f.ClientID) && !isOneOfMany
		i := r.refusedDevice(&f, clients[f.ClientID])
		if i < 0 || (keepsID && r.all[i].hadOtherClientSince(&f)) {
			r.strangers = append(r.strangers, f)
			continue
		}
		r.all[i].addFinding(f)
	}
}

// hadOtherClientSince reports whether the device was connected after a refusal, with another client identifier.
func (e *entry) hadOtherClientSince(f *judge.Finding) bool {
	return (e.Connected || e.reported.lastSeen > f.Last.Unix()) && api.Shorten(e.lastClient()) != f.ClientID
}

// lastClient returns the client identifier of the device's latest connection.
func (e *entry) lastClient() string {
	if e.details != nil && e.details.lastClient != "" {
		return e.details.lastClient
	}
	return e.ID
}

// refusedDevice returns the index of the device that was refused, or -1 if the refused client is not a known device.
func (r *roster) refusedDevice(f *judge.Finding, client int32) int32 {
	i, stored := r.users[f.User]
	if !stored || r.all[i].group {
		i = client
	}
	if i < 0 {
		return -1
	}
	e := &r.all[i]
	isRival := f.Cause.Rival.User != "" && f.Cause.Rival.User == e.User
	if isRival || (e.Connected && f.Last.Unix() > e.connectedAt()) { // another client uses the name of this device
		return -1
	}
	return i
}

// addRefusalsAtHosts looks for watched devices that may be offline because their credentials are wrong. If the broker
// has refused an unknown client from an offline device's last address, that refusal is linked to the device.
func (r *roster) addRefusalsAtHosts() {
	byHost := map[string][]judge.Finding{}
	for _, f := range r.strangers {
		host := cause.Host(f.Address)
		byHost[host] = append(byHost[host], f)
	}
	for i := range r.all {
		if e := &r.all[i]; e.probe != nil && e.reported.state == judge.Offline && e.Address != "" {
			e.ensureDetails().atItsHost = judge.RefusedAt(byHost[cause.Host(e.Address)], e.Address, timeOf(e.reported.lastSeen))
		}
	}
}

// handshakeFailures are the ways in which a connection fails because of TLS.
var handshakeFailures = []cause.Kind{
	cause.LeftAfterHandshake, cause.LeftInHandshake, cause.SlowHandshake, cause.NotTLS, cause.NoCommonVersion, cause.NoCommonCipher,
	cause.UnknownAuthority, cause.CertificateRejected, cause.ClientError, cause.NoClientCertificate, cause.BadClientCertificate,
	cause.TLSFailed, cause.Crowded,
}

// endFailedHandshakes removes the failed TLS handshakes of each host whose only client has logged in since. A handshake
// names no client, so a login proves nothing on a host with several.
func (r *roster) endFailedHandshakes(holderOf func(clientID string) judge.Holder) {
	isHandshake := func(f judge.Finding) bool {
		return f.ClientID == "" && slices.Contains(handshakeFailures, f.Cause.Kind)
	}
	clientsAt := map[string][]string{} // up to two
	for _, f := range r.strangers {
		if isHandshake(f) {
			clientsAt[cause.Host(f.Address)] = nil
		}
	}
	if len(clientsAt) == 0 {
		return
	}
	for i := range r.all {
		e := &r.all[i]
		host := cause.Host(e.Address)
		if some, hasFailed := clientsAt[host]; hasFailed && len(some) < 2 && e.source != dropped {
			clientsAt[host] = append(some, e.lastClient())
		}
	}
	r.strangers = slices.DeleteFunc(r.strangers, func(f judge.Finding) bool {
		some := clientsAt[cause.Host(f.Address)]
		return isHandshake(f) && len(some) == 1 && holderOf(some[0]).Admitted.After(f.Last)
	})
}
