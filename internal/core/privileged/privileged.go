// Package privileged declares what Myelin's own code can do with a broker beyond the public API of package broker.
// Other modules cannot import it, so it may change in any release.
//
// Start with [Broker], which package broker implements:
//
//	privileged.Of(b).RecheckUsers(changed)
//	privileged.OptionsOf(&options).UseCatalog = useCatalog
package privileged

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Broker has the methods of a broker that are not public. Declare a new method here if Myelin needs it, and a program
// that embeds the broker does not.
type Broker interface {
	Inspector
	Watcher
	Operator
	ForwardHost
}

// Of returns the privileged methods of a *broker.Broker.
func Of(b hidden.Holder[Broker]) Broker { return *hidden.Get(b) }

// Options are the options of a broker that are not public.
type Options struct {
	// OpenCluster makes the broker a node of a cluster. It returns the store.
	OpenCluster func(store.Node) (store.Cluster, error)
	// NodeCertificate describes the certificate that this node presents to other nodes, for Stats and $SYS. It may be
	// nil.
	NodeCertificate func() (end time.Time, faulty bool)
	// UseCatalog receives the catalog of the store, or nil if the store has none. broker.New calls it once, before
	// recovering sessions and before using the Authenticator or the Authorizer. An error makes broker.New fail.
	UseCatalog func(store.Catalog) error
	// Messages gives the messages of some topics a stamp or an expiry, or tracks them. A reload replaces the list.
	Messages messagerule.List
	// Outcomes limits the ledger of tracked messages.
	Outcomes outcome.Limits
}

// OptionsOf returns the privileged options within a *broker.Options.
func OptionsOf(o hidden.Holder[Options]) *Options { return hidden.Get(o) }
