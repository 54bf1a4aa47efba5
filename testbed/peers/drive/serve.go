package drive

import (
	"fmt"
	"io"
	"net/rpc"
	"time"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// Order asks for a batch: of Count requests, or else of length Span.
type Order struct {
	Index int // of the target, in the order of dialling
	Span  time.Duration
	Count int64
	Rate  int64 // requests a second during Span; 0 is as many as are answered
}

// pipes is a connection between a parent and its child.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// generator is what a child answers to, by net/rpc. Its parent makes one call at a time.
type generator struct{ drivers []*Driver }

// Dial connects to one more target.
func (g *generator) Dial(t Target, index *int) error {
	d, err := Dial(t)
	if err == nil {
		*index, g.drivers = len(g.drivers), append(g.drivers, d)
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

// Serve runs the generator in a child process, until in ends.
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

// Remote controls a generator through a pair of pipes. It is not safe for concurrent use.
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

// Drive has the generator run a batch.
func (r *Remote) Drive(o Order) (b measure.Reading, err error) {
	err = r.client.Call("Generator.Drive", o, &b)
	return b, err
}
