package mesh

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Empty nodes can found a new cluster with the names, addresses and secret of an old one. NATS would merge a survivor
// of the old cluster into the new one, and delete one of the two logs. So a node names its log in the TLS handshake,
// and refuses a stranger: a node with another log. Without TLS it can only ignore the stranger's heartbeats.

const (
	// labelName marks the last certificate of a node's chain, which only carries its name and its log. No other field
	// of a handshake lets both ends say something that changes while NATS runs. Older releases ignore the label.
	labelName = "Myelin node"
	// strangerTime is how long a node remembers a stranger. Each of the two dials the other more often.
	strangerTime = 10 * time.Second
)

var errStranger = errors.New("it belongs to another cluster")

// allegiance is what a node knows about its cluster before it has joined, and about the nodes of other clusters.
type allegiance struct {
	mu        sync.Mutex
	joins     string               // the log that the node is about to join
	founder   bool                 // no node had a log when this one began to vote
	founders  []string             // until it knows its log, only these nodes can have that; nil: any node can
	strangers map[string]time.Time // when each was last refused, by name
}

// Founded reports whether this node has founded the cluster in this run, together with other nodes without a log.
func (m *Mesh) Founded() bool {
	m.allegiance.mu.Lock()
	defer m.allegiance.mu.Unlock()
	return m.allegiance.founder
}

// chooseCluster binds a node without a log to the cluster in view, before it begins to vote.
func (m *Mesh) chooseCluster(v *view) {
	if m.LogID() != "" {
		return
	}
	a := &m.allegiance
	a.mu.Lock()
	defer a.mu.Unlock()
	a.joins = v.peers[v.leader].LogID
	a.founder = !v.logExists
	if a.founder && v.own.Stored == nil { // it has heard from all founders, see mayVote
		for _, b := range v.peers {
			a.founders = append(a.founders, b.Name)
		}
	}
}

// ownLog returns the log that this node has or is about to join, or "".
func (m *Mesh) ownLog() string {
	m.allegiance.mu.Lock()
	defer m.allegiance.mu.Unlock()
	return cmp.Or(m.LogID(), m.allegiance.joins)
}

// checkLog returns errStranger if another node has the log of another cluster. logID is "" if it has none.
func (m *Mesh) checkLog(name, logID string) error {
	a := &m.allegiance
	a.mu.Lock()
	defer a.mu.Unlock()
	if logID != "" && a.joins == "" && slices.Contains(a.founders, name) {
		a.joins = logID
	}
	own := cmp.Or(m.LogID(), a.joins)
	if logID == "" || logID == own || (own == "" && a.founders == nil) {
		return nil
	}
	if own == "" { // the node may also be one that has joined the new cluster sooner
		return errStranger
	}
	if time.Since(a.strangers[name]) > strangerTime {
		m.logger.Warn("refusing a node of another cluster", "peer", name, "its_cluster", logID, "cluster", own)
	}
	a.strangers[name] = time.Now()
	return errStranger
}

// strangers returns the sorted names of the nodes that were refused lately.
func (m *Mesh) strangers() []string {
	a := &m.allegiance
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.strangers, func(_ string, refused time.Time) bool { return time.Since(refused) > strangerTime })
	return slices.Sorted(maps.Keys(a.strangers))
}

// outlived returns what a node says that finds strangers and no leader, or nil without strangers.
func (m *Mesh) outlived() error {
	names := m.strangers()
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("this node keeps the data of its cluster, and finds only another cluster (%s): start the missing nodes, or %s",
		strings.Join(names, ", "), cmp.Or(m.options.Rescue, `see "When the majority is lost" in docs/tasks/cluster.md`))
}

// withLabel returns a configuration that also presents and checks the label. config may be nil.
func (m *Mesh) withLabel(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	own := func() (*tls.Certificate, error) {
		plain, err := config.GetCertificate(nil)
		if err != nil {
			return nil, err
		}
		label, err := newLabel(m.Name(), m.ownLog())
		return &tls.Certificate{Certificate: append(slices.Clip(plain.Certificate), label), PrivateKey: plain.PrivateKey}, err
	}
	return mutualTLS(own, func(chain []*x509.Certificate) error {
		err := config.VerifyConnection(tls.ConnectionState{PeerCertificates: chain})
		label := chain[len(chain)-1].Subject
		if err != nil || len(chain) == 1 || label.CommonName != labelName {
			return err
		}
		return m.checkLog(strings.Join(label.OrganizationalUnit, ""), label.SerialNumber)
	})
}

// newLabel returns a certificate whose key means nothing. The node's signature of the handshake covers it.
func newLabel(name, logID string) ([]byte, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	label := &x509.Certificate{Subject: pkix.Name{CommonName: labelName, OrganizationalUnit: []string{name}, SerialNumber: logID}}
	return x509.CreateCertificate(rand.Reader, label, label, key.Public(), key)
}
