package frontend

import (
	"context"
	"errors"
	"net"
	"slices"
)

// A frontend is a listening socket together with the service behind it. Manager.mu guards it.
type frontend[K anyKind] struct {
	*socket
	kind K
}

// anyKind has the methods of a frontend that do not depend on its configuration type.
type anyKind interface {
	listen(address string, at int, name string) (net.Listener, error)
	// planner returns the frontend's own quota service, or nil.
	planner() *planner
	// close releases the frontend's resources other than its socket and server.
	close()
}

// kind is a type of frontend (HTTP, Envoy or JSON) whose configuration has the type C.
type kind[C any] interface {
	anyKind
	// prepare builds the frontend's next state from c and the current limiters. at is the index of
	// c in the configuration file, for error messages. Requests are not affected until the renewal
	// is committed.
	prepare(c *C, at int) (renewal, error)
}

// A renewal is a prepared change to one frontend. The caller must call either commit or discard.
type renewal struct {
	server  server // nil if the current server is kept
	restart string // for the log: the settings whose change requires a new server
	commit  func()
	discard func() // nil if there is nothing to release
}

// A retiree is a removed frontend or a replaced server that must still be drained and closed.
type retiree struct {
	name  string
	drain func(context.Context) (cut bool)
	close func() error
}

func nothingToClose() error { return nil }

// leave stops accepting connections. The caller uses the result to drain the open connections and
// then close the frontend.
func (d *frontend[K]) leave() retiree {
	d.stopAccepting()
	return retiree{d.name, d.kind.planner().drainBefore(d.lease.drain), func() error { d.kind.close(); return d.close() }}
}

// changeSet collects the steps of a change to the frontends, so that either all of them are applied
// or none.
type changeSet struct {
	deps     Deps
	steps    []func(starter) // steps cannot fail
	undos    []func() error
	retirees []retiree
}

// do applies the steps, and returns the removed frontends and replaced servers that the caller must
// drain. start is nil before the node runs; at that stage frontends are only opened, never
// replaced.
func (e *changeSet) do(start starter) []retiree {
	for _, step := range e.steps {
		step(start)
	}
	return e.retirees
}

func (e *changeSet) undo() (err error) {
	for _, undo := range e.undos {
		err = errors.Join(err, undo())
	}
	return err
}

func (e *changeSet) log(what string, s *socket) {
	e.deps.Log.Info(what, "listener", s.name, "address", s.listener.Addr().String())
}

// plan adds to e the steps that turn the open frontends of one kind into the configured ones. It
// returns the frontends that will be open afterwards.
func plan[C any, K kind[C]](e *changeSet, open []*frontend[K], configured []C, fresh func() K, where func(*C) (name, address string)) ([]*frontend[K], error) {
	var frontends []*frontend[K]
	gone := slices.Clone(open)
	for i := range configured {
		name, address := where(&configured[i])
		var d *frontend[K]
		if at := slices.IndexFunc(gone, func(d *frontend[K]) bool { return d.address == address }); at >= 0 {
			d = gone[at]
			gone = slices.Delete(gone, at, at+1)
		} else {
			d = &frontend[K]{kind: fresh()}
		}
		r, err := d.kind.prepare(&configured[i], i)
		if r.discard != nil {
			e.undos = append(e.undos, func() error { r.discard(); return nil })
		}
		switch {
		case err != nil:
		case d.socket == nil:
			err = d.open(e, r, i, name, address)
		default:
			d.renew(e, r, name)
		}
		if err != nil {
			return nil, err
		}
		frontends = append(frontends, d)
	}
	for _, d := range gone {
		e.steps = append(e.steps, func(starter) {
			e.log("frontend closes", d.socket)
			e.retirees = append(e.retirees, d.leave())
		})
	}
	return frontends, nil
}

// open binds the frontend's socket, and adds the step that starts serving on it. It binds during
// planning, because binding can fail and the steps of a change must not.
func (d *frontend[K]) open(e *changeSet, r renewal, at int, name, address string) error {
	l, err := d.kind.listen(address, at, name)
	if err != nil {
		return err
	}
	d.socket = &socket{name: name, address: address, listener: l, lease: newServerLease(l, r.server)}
	e.undos = append(e.undos, d.close)
	e.steps = append(e.steps, func(start starter) {
		r.commit()
		e.log("frontend opens", d.socket)
		if start != nil {
			start(d.lease.run)
		}
	})
	return nil
}

func (d *frontend[K]) renew(e *changeSet, r renewal, name string) {
	e.steps = append(e.steps, func(start starter) {
		quotas := d.kind.planner()
		d.name = name
		r.commit()
		if r.server == nil {
			return
		}
		e.log("listener restarted because its "+r.restart+" changed", d.socket)
		drain := d.replaceServer(r.server, handoverGrace, start)
		if quotas != d.kind.planner() {
			drain = quotas.drainBefore(drain)
		}
		e.retirees = append(e.retirees, retiree{name, drain, nothingToClose})
	})
}
