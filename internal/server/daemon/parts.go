package daemon

import (
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// newServices creates the service of each part. None of them runs yet.
func (d *daemon) newServices() {
	d.Notify = d.notify
	d.Reach = d.reach
	d.ServeEarly = d.serveEarly
	d.Services = make([]part.Service, len(d.parts))
	for i, p := range d.parts {
		if p.New != nil {
			d.Services[i] = p.New(&d.Host)
		}
	}
}

// starter is the type of part.Service.Start and part.Service.Run.
type starter = func(context.Context) (stop func(), err error)

// ofParts returns the parts' services for one phase of startup. The callback step picks a part's start function for
// that phase. Parts for which it returns nil are skipped.
func (d *daemon) ofParts(ctx context.Context, step func(part.Service) starter) (all []service) {
	for _, s := range d.Services {
		if start := step(s); start != nil {
			all = append(all, service{s.Name, func() (func(), error) { return start(ctx) }})
		}
	}
	return all
}

// newBroker lets the parts adjust the options, and then opens the broker. If a part provides OpenBroker, that function
// opens the broker. Call the returned function after the broker has stopped.
func (d *daemon) newBroker(ctx context.Context, o broker.Options) (closed func(), err error) {
	for _, s := range d.Services {
		if s.Options != nil {
			s.Options(&o)
		}
	}
	for _, s := range d.Services {
		if s.OpenBroker != nil {
			return s.OpenBroker(ctx, o)
		}
	}
	d.Broker, err = broker.New(o)
	return func() {}, err
}

// useCatalog is called when the store is open, before the broker asks about any user.
func (d *daemon) useCatalog(catalog store.Catalog) error {
	d.Catalog = catalog
	if err := checkStoredUsers(d.Started, catalog); err != nil {
		return err
	}
	for _, s := range d.Services {
		if s.UseCatalog == nil {
			continue
		}
		if err := s.UseCatalog(); err != nil {
			return err
		}
	}
	return nil
}

// afterClosing returns a context that ends once ctx has ended and the Closing functions of all parts have returned.
func (d *daemon) afterClosing(ctx context.Context) (_ context.Context, release func()) {
	later, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		for _, s := range slices.Backward(d.Services) {
			if s.Closing != nil {
				s.Closing()
			}
		}
		end()
	})
	return later, func() {
		stop()
		end()
	}
}
