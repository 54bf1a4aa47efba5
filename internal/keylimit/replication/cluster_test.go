package replication

import (
	"testing"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestOnlyALaterHelloSupersedesAHello(t *testing.T) {
	c := New(Config{Name: "a", Incarnation: 1, Slots: 1, Send: func(string, []byte) {}}, 1, []string{"a", "b"})
	receive := func(sentAt int64, hello *wire.Hello) {
		head, items := wire.NewWriter(), wire.NewWriter()
		(&wire.Header{From: 2, To: 1, Stamp: sentAt, Echo: 1}).Code(head)
		if hello != nil {
			hello.Code(items.Begin(wire.KindHello))
		}
		c.Receive(2, "b", append(head.Take(), items.Take()...))
	}
	receive(10, &wire.Hello{State: wire.Joining})
	receive(40, nil)
	receive(30, &wire.Hello{State: wire.Serving})
	receive(20, &wire.Hello{State: wire.Joining})
	if got := c.cluster.byName["b"].hello.State; got != wire.Serving {
		t.Errorf("the peer's state is %v, want %v", got, wire.Serving)
	}
}
