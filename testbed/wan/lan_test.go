//go:build slow && linux

package wan

import "testing"

func TestALANCutsOneDirectionOfOneLinkAndRestoresIt(t *testing.T) {
	needIsolation(t)
	l, err := NewLAN([]string{"a", "b", "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	hosts := l.Hosts()
	a, b, c := packetSocket(t, hosts[0], hosts[0].V4), packetSocket(t, hosts[1], hosts[1].V4), packetSocket(t, hosts[2], hosts[2].V4)

	if err := l.Cut(func(src, dst int) bool { return src == 0 && dst == 1 }); err != nil {
		t.Fatal(err)
	}
	send(t, b, a, "the other direction")
	expect(t, a, "the other direction")
	send(t, a, b, "dropped")
	send(t, a, c, "another link")
	expect(t, c, "another link")

	if err := l.Cut(func(int, int) bool { return false }); err != nil {
		t.Fatal(err)
	}
	send(t, a, b, "restored")
	expect(t, b, "restored")
}
