// Package parts joins the parts of the program, for tests that run it in their own process or call its API. Its
// own tests are those of the API, the commands and the metrics that need parts, and those that write their
// references.
package parts

import (
	"github.com/myelin-mqtt/myelin/internal/parts/cluster"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/parts/trends"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// APIs has the state behind the operations of the parts. In the zero value, each part is switched off.
type APIs struct {
	Cluster   cluster.API
	Diagnosis diagnosis.API
	Forwards  forwards.API
	History   history.API
	Monitor   monitor.API
	Trends    trends.API
	Users     users.API
}

// Extend adds all parts to an HTTP server. Those without a field here are switched off.
func (a *APIs) Extend(o *api.Options) {
	own := map[string]func(*api.Options){
		"cluster": a.Cluster.Extend, "diagnosis": a.Diagnosis.Extend, "forwards": a.Forwards.Extend, "history": a.History.Extend,
		"monitor": a.Monitor.Extend, "trends": a.Trends.Extend, "users": a.Users.Extend,
	}
	for _, p := range All() {
		if extend, ok := own[p.Name]; ok {
			extend(o)
		} else if p.Operations != nil {
			p.Operations(o)
		}
	}
}

// Operations returns the table of everything that the API can do.
func Operations() []api.Operation { return part.Operations(All()) }

// Find returns the operation with this name.
func Find(name string) (api.Operation, bool) { return api.Find(Operations(), name) }
