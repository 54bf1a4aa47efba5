package frontend

import (
	"context"
	"errors"
	"net"
	"slices"
)

// A door is a socket and what stands behind it. Doors.mu guards it.
type frontend[K anyKind] struct {
	*socket
	kind K
}

// anyKind is what all kinds of door do alike.
type anyKind interface {
	listen(address string, at int, name string) (net.Listener, error)
	// planner returns the door's own quota service, or nil.
	planner() *planner
	// close releases what the server does not own.
	close()
}

// kind is a sort of door, configured by a C.
type kind[C any] interface {
	anyKind
	// prepare makes what the door needs for entry at of the file and for the limiters in
	// force. It changes nothing that serves.
	prepare(c *C, at int) (renewal, error)
}

// A renewal is a prepared change of one door. Either commit or discard follows.
type renewal struct {
	server  server // nil if the present one stays
	restart string // for the log: what needs another server
	commit  func()
	discard func() // nil if there is nothing to release
}

// A leaver is a door or a server on its way out.
type retiree struct {
	name  string
	drain func(context.Context) (cut bool)
	close func() error
}

func nothingToClose() error { return nil }

// leave refuses new connections from its return on.
func (d *frontend[K]) leave() retiree {
	d.stopAccepting()
	return retiree{d.name, d.kind.planner().drainBefore(d.lease.drain), func() error { d.kind.close(); return d.close() }}
}

// changeSet collects the steps of a change to the doors, so that all or none are done.
type changeSet struct {
	deps     Deps
	steps    []func(starter) // none can fail
	undos    []func() error
	retirees []retiree
}

// do returns what must be drained. start is nil before the node runs, when doors only open.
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

// plan adds the steps that turn the open doors of one kind into the configured ones, and
// returns those.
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
			e.log("door closes", d.socket)
			e.retirees = append(e.retirees, d.leave())
		})
	}
	return frontends, nil
}

// open binds the socket now, because that can fail.
func (d *frontend[K]) open(e *changeSet, r renewal, at int, name, address string) error {
	l, err := d.kind.listen(address, at, name)
	if err != nil {
		return err
	}
	d.socket = &socket{name: name, address: address, listener: l, lease: newServerLease(l, r.server)}
	e.undos = append(e.undos, d.close)
	e.steps = append(e.steps, func(start starter) {
		r.commit()
		if e.log("door opens", d.socket); start != nil {
			start(d.lease.run)
		}
	})
	return nil
}

func (d *frontend[K]) renew(e *changeSet, r renewal, name string) {
	e.steps = append(e.steps, func(start starter) {
		quotas := d.kind.planner()
		d.name = name
		if r.commit(); r.server == nil {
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
