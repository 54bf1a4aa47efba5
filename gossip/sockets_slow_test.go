//go:build linux && slow

package gossip

import (
	"io"
	"log"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestDatagramsToVanishedHostsOnTheSameLinkBlockNoSend(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the test, and its namespace too
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Skipf("a network namespace needs root: %v", err)
	}
	for _, args := range []string{"link add near type veth peer name far", "address add 192.0.2.1/24 dev near", "link set near up", "link set far up"} {
		if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", args, err, out)
		}
	}
	s, _, err := listen(netip.MustParseAddrPort("192.0.2.1:0"), log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown()
	// The kernel gives up on ARP after 3 s, and frees the buffer then.
	s.udp.SetWriteDeadline(time.Now().Add(2 * time.Second))
	for i := range 1000 {
		if _, err := s.WriteTo(make([]byte, MaxPacket), []string{"192.0.2.2:7946", "192.0.2.3:7946"}[i%2]); err != nil {
			t.Fatalf("datagram %d: %v", i, err)
		}
	}
}
