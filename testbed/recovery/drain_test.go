//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestALongDrainKeepsTheResponseButNotTheShare(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(fleet.Rig(t).Dir, "notify")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	origin := newSlowOrigin(t)
	f := fleet.New(t, origin.config("", "")+"\nnode: {drain: 10m}")
	a := foundCluster(f, false, "a")[0]
	b := f.Start(fleet.Options{Env: []string{"NOTIFY_SOCKET=" + socket}}, "b")[0]
	f.AwaitShared(a, b)
	answer, exit := origin.hold(f, b), make(chan int)
	go func() { exit <- b.Stop(time.Minute) }()
	killed := time.After(dockerGrace + 2*time.Second)
	t.Logf("the other node has the whole limit after %v", f.AwaitShared(a))
	if code, _ := b.Get("/readyz"); code != http.StatusServiceUnavailable {
		t.Errorf("a node that drains answers its readiness probe with %d", code)
	}
	_ = systemd.SetReadDeadline(time.Now().Add(time.Minute))
	for buf, micros := make([]byte, 1000), int64(0); micros < (10 * time.Minute).Microseconds(); {
		n, _, err := systemd.ReadFrom(buf)
		if err != nil {
			t.Fatalf("systemd was not asked to wait for the drain: %v", err)
		}
		_, _ = fmt.Sscanf(string(buf[:n]), "STOPPING=1\nEXTEND_TIMEOUT_USEC=%d", &micros)
	}
	<-killed
	close(origin.release)
	if answer, exit := <-answer, <-exit; answer != http.StatusOK || exit != 0 {
		t.Errorf("the request ends with %d, and the node with %d", answer, exit)
	}
}

func TestASecondSignalEndsALongDrain(t *testing.T) {
	t.Parallel()
	origin := newSlowOrigin(t)
	f := fleet.New(t, origin.config("", "")+"\nnode: {drain: 1h}")
	nodes := foundCluster(f, false, "a", "b")
	answer := origin.hold(f, nodes[1])
	pid := nodes[1].Process().PID()
	_ = syscall.Kill(pid, syscall.SIGTERM)
	f.AwaitShared(nodes[0])
	_ = syscall.Kill(pid, syscall.SIGTERM)
	f.Await("the node ends", func() bool { return !nodes[1].Running() })
	if code := <-answer; code != 0 {
		t.Errorf("the request ends with %d", code)
	}
	f.AwaitShared(nodes[0], f.Start(fleet.Options{}, "c")[0])
}

func TestAPacedDownloadKeepsItsShareThroughALongDrain(t *testing.T) {
	t.Parallel()
	const size = 1_200_000 // takes 12 s at the full limit
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) }))
	defer origin.Close()
	f := fleet.New(t, fmt.Sprintf(`
nodes: auto
node: {drain: 2m}
budgets: [{name: origin, limit: 30/s}, {name: out, limit: 100kB/s}]
listeners: [{name: door, listen: "$LISTENER", backends: [{url: %q}], default: {budget: origin}, egress: {budget: out}}]`, origin.URL))
	nodes := foundCluster(f, false, "a", "b")
	var body io.ReadCloser
	f.Await("the download is admitted", func() bool {
		res, err := http.Get("http://" + nodes[1].Listener)
		if err != nil {
			return false
		}
		body = res.Body
		if res.StatusCode != http.StatusOK {
			_ = body.Close()
		}
		return res.StatusCode == http.StatusOK
	})
	defer body.Close()
	exit := make(chan int)
	go func() { exit <- nodes[1].Stop(3 * time.Minute) }()
	n, err := io.Copy(io.Discard, body)
	if code := <-exit; n != size || err != nil || code != 0 {
		t.Errorf("%d of %d bytes, %v; the node exits with %d", n, size, err, code)
	}
}
