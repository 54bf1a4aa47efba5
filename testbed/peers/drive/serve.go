package drive

import (
	"fmt"
	"io"
	"net/rpc"
	"time"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// Order describes a batch: Count requests or, if Count is 0, requests for the duration Span.
type Order struct {
	Index int // index of the target, in dialing order
	Span  time.Duration
	Count int64
	Rate  int64 // requests per second during Span; 0 means closed loop
}

// pipes is the connection between a parent process and its child.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// generator is the net/rpc service of the load generator process. Its parent calls Dial only while no
// batch runs.
type generator struct {
	drivers  []*Driver
	flood    *Flood
	visitors *Visitors
}

// Dial connects to one more target.
func (g *generator) Dial(t Target, index *int) error {
	d, err := Dial(t)
	if err == nil {
		*index = len(g.drivers)
		g.drivers = append(g.drivers, d)
	}
	return err
}

// Drive runs a batch.
func (g *generator) Drive(o Order, b *measure.Reading) (err error) {
	switch {
	case o.Index >= len(g.drivers):
		err = fmt.Errorf("no target %d", o.Index)
	case o.Count > 0:
		*b, err = g.drivers[o.Index].Count(o.Count)
	case o.Rate > 0:
		*b, err = g.drivers[o.Index].At(o.Rate, o.Span)
	default:
		*b, err = g.drivers[o.Index].For(o.Span)
	}
	return err
}

// StartFlood starts the generator's only flood, which lasts until the process exits.
func (g *generator) StartFlood(t Target, _ *bool) (err error) {
	g.flood, err = StartFlood(t)
	return err
}

// FloodCounts returns the counts of the flood that StartFlood started.
func (g *generator) FloodCounts(_ bool, counts *FloodCounts) (err error) {
	*counts, err = g.flood.Counts()
	return err
}

// LogIn prepares the generator's visitors.
func (g *generator) LogIn(s Site, _ *bool) (err error) {
	g.visitors, err = LogIn(s)
	return err
}

// Visit makes the visitors of LogIn load their pages.
func (g *generator) Visit(span time.Duration, b *measure.Reading) (err error) {
	*b, err = g.visitors.Visit(span)
	return err
}

// Serve runs the load generator's RPC service in a child process, until in reaches EOF.
func Serve(in io.Reader, out io.WriteCloser) error {
	g, server := &generator{}, rpc.NewServer()
	if err := server.RegisterName("Generator", g); err != nil {
		return err
	}
	server.ServeConn(pipes{in, out})
	for _, d := range g.drivers {
		d.Close()
	}
	return nil
}

// Remote controls a generator through a pair of pipes. Only batches for different targets may run
// concurrently.
type Remote struct{ client *rpc.Client }

// NewRemote returns a remote that writes its orders to out and reads the replies from in.
func NewRemote(in io.Reader, out io.WriteCloser) *Remote {
	return &Remote{rpc.NewClient(pipes{in, out})}
}

// Dial connects the generator to one more target and returns its index.
func (r *Remote) Dial(t Target) (index int, err error) {
	err = r.client.Call("Generator.Dial", t, &index)
	return index, err
}

// Drive makes the generator process run a batch, and returns the measurements.
func (r *Remote) Drive(o Order) (b measure.Reading, err error) {
	err = r.client.Call("Generator.Drive", o, &b)
	return b, err
}

// StartFlood is [StartFlood] in the generator process.
func (r *Remote) StartFlood(t Target) error {
	return r.client.Call("Generator.StartFlood", t, new(bool))
}

// FloodCounts is [Flood.Counts] in the generator process.
func (r *Remote) FloodCounts() (c FloodCounts, err error) {
	err = r.client.Call("Generator.FloodCounts", true, &c)
	return c, err
}

// LogIn is [LogIn] in the generator process.
func (r *Remote) LogIn(s Site) error { return r.client.Call("Generator.LogIn", s, new(bool)) }

// Visit is [Visitors.Visit] in the generator process.
func (r *Remote) Visit(span time.Duration) (b measure.Reading, err error) {
	err = r.client.Call("Generator.Visit", span, &b)
	return b, err
}
