package state

import (
	"errors"
	"fmt"
	"os"
)

// aliveName is the file in which a running node records that it is alive. It matters only until the
// machine boots again, so it is never synced.
const aliveName = "alive"

// aliveFormat has fields of fixed width, so that a write replaces the previous one in place. That
// needs no free space, and a crash of the process cannot leave the file empty.
const aliveFormat = "%s %020d %020d\n"

// Alive says that an incarnation was running at a time of the lease clock, which restarts at each boot.
type Alive struct {
	Boot        string // identifies the machine's boot
	Incarnation uint64
	At          int64
}

// MarkAlive replaces the record in the background. A write that lands late still states the time at which
// the incarnation was running.
func (d *Dir) MarkAlive(a Alive) {
	d.marks.Go(func() error { return d.writeAlive(a) })
}

// ClearAlive invalidates the record, after all earlier calls of MarkAlive have taken effect.
func (d *Dir) ClearAlive(boot string) error {
	return d.marks.Do(func() error { return d.writeAlive(Alive{Boot: boot}) })
}

func (d *Dir) writeAlive(a Alive) error {
	f, err := os.OpenFile(d.file(aliveName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, aliveFormat, a.Boot, a.Incarnation, a.At)
	return errors.Join(err, f.Close())
}

// LastAlive returns the record, or the zero value if there is none.
func (d *Dir) LastAlive() Alive {
	var a Alive
	err := d.marks.Do(func() error {
		text, err := os.ReadFile(d.file(aliveName))
		if err == nil {
			_, err = fmt.Sscanf(string(text), "%s %d %d\n", &a.Boot, &a.Incarnation, &a.At)
		}
		return err
	})
	if err != nil {
		return Alive{}
	}
	return a
}
