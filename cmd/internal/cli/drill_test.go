package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/drill"
)

const drillFile = `cluster: {name: shop}
gossip: {seeds: ["127.0.0.1:7946"], key_file: gossip.keys}
nodes: [{name: ams}, {name: fra}]
budgets: [{name: api, limit: 20/s}]
`

func writeForDrill(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestADrillTouchesNothingThatItsFileNames(t *testing.T) {
	var ports []*net.TCPListener
	var addresses []any
	for range 5 {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports, addresses = append(ports, l), append(addresses, l.Addr())
	}
	peer, err := net.ListenPacket("udp", ports[0].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	// The drill would fail if it opened one of its own addresses, which are taken, or read a secret, of which none exists.
	file := writeForDrill(t, "subak.yaml", fmt.Sprintf(`cluster: {name: shop, data_dir: data}
gossip: {seeds: ["%s"], listen: "%s", key_file: gossip.keys}
admin: {listen: "%s"}
access_log: {requests: all, file: access.log}
nodes: [{name: ams}, {name: fra}]
budgets: [{name: api, limit: 20/s}]
listeners:
  - {name: web, listen: "%s", budget: api, probe: {path: /}, backends: [{url: "http://%s", set_headers: {X-Secret: "${file:secret}"}}]}
`, addresses...))
	t.Chdir(filepath.Dir(file))
	if got := subak(t, []string{}, "drill", "-c", file, "--phases", "deploy"); got.code != exitOK || !strings.Contains(got.out, "deploy  kept") {
		t.Fatalf("got %+v", got)
	}
	// A deadline in the past would not even look at what is queued.
	const briefly = 10 * time.Millisecond
	for _, l := range ports {
		_ = l.SetDeadline(time.Now().Add(briefly))
		if _, err := l.Accept(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s has got a connection (%v)", l.Addr(), err)
		}
	}
	_ = peer.SetDeadline(time.Now().Add(briefly))
	if _, _, err := peer.ReadFrom(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the peer has got a packet (%v)", err)
	}
	if files, err := os.ReadDir("."); err != nil || len(files) != 1 {
		t.Errorf("the file's directory has %v (%v)", files, err)
	}
}

func TestADrillUsesTheTopologyAndTheBusiestStepOfTheTrace(t *testing.T) {
	trace := writeForDrill(t, "trace.csv", "time,location,demand\n0,ams,1\n1,ams,12\n1,fra,3\n2,fra,4\n")
	topology := writeForDrill(t, "rtt.csv", ",ams,fra\nams,0,90\nfra,90,0\n")
	page := filepath.Join(t.TempDir(), "drill.html")
	got := subak(t, nil, "drill", writeForDrill(t, "subak.yaml", drillFile), "--trace", trace, "--topology", topology, "--phases", "calm", "--json", "--html", page)
	var r drill.Report
	if err := json.Unmarshal([]byte(got.out), &r); err != nil || got.code != exitOK {
		t.Fatalf("got %+v, %v", got, err)
	}
	if rate := r.Limits[0].Results[0].Rate; r.RoundTripMS != 90 || math.Abs(rate-15) > 0.5 {
		t.Errorf("got %d ms and %.1f/s, want 90 ms and 15/s", r.RoundTripMS, rate)
	}
	if text, err := os.ReadFile(page); err != nil || !strings.Contains(string(text), "<svg") {
		t.Errorf("the page has no chart (%v)", err)
	}
}

func TestADrillOfABadFileGivesTheErrorsOfConfigCheck(t *testing.T) {
	file := writeForDrill(t, "subak.yaml", strings.NewReplacer("20/s", "many", "nodes", "nodez").Replace(drillFile))
	for _, format := range []string{"--json=false", "--json"} {
		got, want := subak(t, nil, "drill", file, format), subak(t, nil, "config", "check", file, format)
		if got != want || got.code != exitBroken {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestADrillRefusesBadFlags(t *testing.T) {
	file := writeForDrill(t, "subak.yaml", drillFile)
	for flag, want := range map[string]string{"--phases=halfs": "halves", "--budget=web": `no budget "web"`, "--html=missing/a.html": "cannot write"} {
		if got := subak(t, nil, "drill", file, flag); got.code != exitUsage || !strings.Contains(got.err, want) {
			t.Errorf("%s: got %+v", flag, got)
		}
	}
}
