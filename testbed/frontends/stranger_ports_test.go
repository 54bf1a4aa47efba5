//go:build linux && frontends

package frontends

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/model/api"
)

// power is something that a port may let its client do.
type power string

const (
	changeLimit  power = "change the limit"
	blockKey     power = "block a key"
	saveSnapshot power = "save a snapshot"
	callLimitAPI power = "call the limit API"
	sendCheck    power = "send a check"
	pollQuotas   power = "poll for quotas"
	callAsEnvoy  power = "call Envoy's service"
)

const (
	proxyCredentials = "subak-proxy-*.pem"
	nobody           = 65534
)

// actor is someone who calls the ports of the first machine.
type actor struct {
	name   string
	remote bool // connects from the stranger's machine
	user   int
	tls    *tls.Config
	token  string // of the limit API
	// must are the powers that the control needs. The actor has no others, except perhaps those in may.
	must, may []power
}

func onlyTheOwnerHasPowers(t *testing.T, p *premises) {
	// setfsuid(2) reports no error, so in a user namespace without that user, nobody's calls would be root's.
	if err := os.Chown(p.Write(t, "nobody", ""), nobody, nobody); err != nil {
		t.Fatalf("this test needs root, to act as the user nobody: %v", err)
	}
	anyServer := &tls.Config{InsecureSkipVerify: true}
	// The manual says that every user of a proxy's machine can ask as that proxy.
	asProxy := []power{sendCheck, pollQuotas, callAsEnvoy}
	actors := []actor{
		{name: "a stranger", remote: true, tls: anyServer},
		{name: "the user nobody", user: nobody, tls: anyServer, may: asProxy},
	}
	if credential := p.proxyCredential(t); credential != nil {
		actors = append(actors,
			actor{name: "a proxy's certificate from another machine", remote: true, tls: credential, must: p.frontendPowers(), may: asProxy},
			actor{name: "the user nobody with a proxy's certificate", user: nobody, tls: credential, may: asProxy})
	}
	owner := actor{name: "the owner", tls: anyServer, must: append(p.frontendPowers(), changeLimit, saveSnapshot), may: asProxy}
	if p.job.keyLimit != "" {
		owner.must = append(owner.must, blockKey)
	}
	if token, err := os.ReadFile(p.Path(scaffold.APITokenFile)); err == nil {
		owner.token = strings.TrimSpace(string(token))
	}
	for turn, a := range append(actors, owner) {
		got := p.powersOf(t, a, turn)
		for _, power := range slices.Sorted(maps.Keys(got)) {
			if !slices.Contains(a.must, power) && !slices.Contains(a.may, power) {
				t.Errorf("%s can %s: %s", a.name, power, got[power])
			}
		}
		for _, power := range a.must {
			if got[power] == "" {
				t.Errorf("control: %s cannot %s at any of %v", a.name, power, p.openPorts(t))
			}
		}
	}
}

// frontendPowers returns what the node's frontend offers to a proxy or a program.
func (p *premises) frontendPowers() []power {
	switch f := p.cluster.frontend; {
	case p.jobName == "api":
		return []power{callLimitAPI}
	case f.initProxy == "":
		return nil
	case f.initProxy == "envoy":
		return []power{callAsEnvoy}
	case f.quotaWorkers > 0:
		return []power{pollQuotas, sendCheck}
	}
	return []power{sendCheck}
}

// proxyCredential returns the certificate that subak snippet writes for a cluster, or nil.
func (p *premises) proxyCredential(t *testing.T) *tls.Config {
	if p.layout.machines < 2 || p.cluster.frontend.initProxy == "" {
		return nil
	}
	files, err := filepath.Glob(p.Path(proxyCredentials))
	if err != nil || len(files) != 1 {
		t.Errorf("got the proxy's certificates %q, want one: %v", files, err)
		return nil
	}
	pair, err := tls.LoadX509KeyPair(files[0], files[0])
	must(t, err)
	id := strings.TrimSuffix(files[0][strings.LastIndexByte(files[0], '-')+1:], ".pem")
	return &tls.Config{
		InsecureSkipVerify: true, ServerName: id + ".subak.invalid",
		// Unlike Certificates, this presents the certificate whichever authorities the server names.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
	}
}

// openPorts asks the kernel where the machine listens, so that a new port is tried without a change to the test.
// It leaves out the origin, and gives the machine's address for a port that is open on all.
func (p *premises) openPorts(t *testing.T) (ports []netip.AddrPort) {
	const listening = "0A"
	for _, table := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", p.node.PID(), table))
		must(t, err)
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if fields[3] != listening {
				continue
			}
			at := parseKernelAddress(t, fields[1])
			if at.Addr().IsUnspecified() {
				at = netip.AddrPortFrom(p.host.V4, at.Port())
			}
			if at.String() != originAddress && !slices.Contains(ports, at) {
				ports = append(ports, at)
			}
		}
	}
	return ports
}

// parseKernelAddress reads an address of proc_net(5), which has 32-bit words in the machine's byte order.
func parseKernelAddress(t *testing.T, text string) netip.AddrPort {
	number := func(digits string) uint32 {
		n, err := strconv.ParseUint(digits, 16, 32)
		must(t, err)
		return uint32(n)
	}
	words, port, _ := strings.Cut(text, ":")
	var bytes []byte
	for ; words != ""; words = words[8:] {
		bytes = binary.NativeEndian.AppendUint32(bytes, number(words[:8]))
	}
	ip, _ := netip.AddrFromSlice(bytes)
	return netip.AddrPortFrom(ip.Unmap(), uint16(number(port)))
}

// portsFor returns the addresses at which a local or remote client would look for the open ports.
func (p *premises) portsFor(t *testing.T, remote bool) []netip.AddrPort {
	ports := p.openPorts(t)
	for i, at := range ports {
		if remote {
			ports[i] = netip.AddrPortFrom(p.host.V4, at.Port())
		} else if at.Addr() == p.host.V4 { // a node trusts loopback most
			ports[i] = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), at.Port())
		}
	}
	return ports
}

// dial connects as an actor. A socket belongs to the file system user of the thread that creates it.
func (p *premises) dial(ctx context.Context, a actor, address string) (conn net.Conn, err error) {
	host := p.host
	if a.remote {
		host = p.outside.host
	}
	err = host.Do(func() (err error) {
		before, _ := unix.SetfsuidRetUid(a.user)
		defer func() { _ = unix.Setfsuid(before) }()
		conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

// portCall is an HTTP request that uses a power.
type portCall struct {
	power                           power
	method, path, contentType, body string
}

// portCalls returns calls that differ in each turn, so that one actor's success does not hide the next one's.
func (p *premises) portCalls(turn int) []portCall {
	const inJSON = "application/json"
	ofAKey := fmt.Sprintf(`{"name":%q,"key":"192.0.2.%d"}`, p.job.keyLimit, 100+turn)
	return []portCall{
		{changeLimit, http.MethodPost, "/v1/apply", inJSON, fmt.Sprintf(`{"limit":{"name":%q,"amounts":["%d/%s"]}}`, p.job.limit, 20+turn, p.job.period)},
		{blockKey, http.MethodPost, api.KeyBlock.Path(), inJSON, ofAKey},
		{saveSnapshot, http.MethodGet, api.SnapshotPath, "", ""},
		{saveSnapshot, http.MethodPost, api.SnapshotPath, inJSON, "{}"},
		{callLimitAPI, http.MethodPost, "/v1/limit", inJSON, ofAKey},
		{callLimitAPI, http.MethodPost, "/v1/reset", inJSON, ofAKey},
		{sendCheck, http.MethodGet, "/v1/check", "", ""},
		{sendCheck, http.MethodPost, "/v1/quota/ask", "application/octet-stream", "192.0.2.1\nGET\n/\n" + largeDomain},
		{pollQuotas, http.MethodPost, "/v1/quota?asks", inJSON, fmt.Sprintf(`{"holder":"%016x","got":0,"buckets":[]}`, turn+1)},
	}
}

// powersOf makes every call at every open port, with and without TLS. It returns the evidence of each power.
func (p *premises) powersOf(t *testing.T, a actor, turn int) map[power]string {
	epoch, blocks := p.controls(t)
	var (
		mu      sync.Mutex
		got     = map[power]string{}
		calling sync.WaitGroup
	)
	try := func(power power, where string, succeeds func() bool) {
		calling.Go(func() {
			if succeeds() {
				mu.Lock()
				defer mu.Unlock()
				got[power] = where
			}
		})
	}
	// A node takes only a few changes and snapshots at a time, so the schemes take turns.
	for _, scheme := range []string{"http", "https"} {
		for _, at := range p.portsFor(t, a.remote) {
			for _, c := range p.portCalls(turn) {
				url := scheme + "://" + at.String() + c.path
				try(c.power, c.method+" "+url, func() bool { return p.grants(t, a, c, url) })
			}
			try(callAsEnvoy, scheme+"://"+at.String(), func() bool { return p.servesEnvoy(t, a, at, scheme == "https") })
		}
		calling.Wait()
	}
	epochAfter, blocksAfter := p.controls(t)
	if epochAfter != epoch {
		got[changeLimit] = fmt.Sprintf("the configuration went from %s to %s", epoch, epochAfter)
	}
	if blocksAfter != blocks {
		got[blockKey] = fmt.Sprintf("the overrides went from %d to %d", blocks, blocksAfter)
	}
	return got
}

// controls returns the version of the newest configuration, and the number of overrides.
func (p *premises) controls(t *testing.T) (epoch string, overrides int) {
	var change api.Change
	must(t, json.Unmarshal([]byte(p.admin(t, "/v1/change")), &change))
	var list api.Overrides
	if p.job.keyLimit != "" {
		must(t, json.Unmarshal([]byte(p.admin(t, api.OverridesPath)), &list))
	}
	return change.Epoch, list.InForce
}

// grants makes a call, and reports whether the response shows the power. A change or a block shows only in its effect.
func (p *premises) grants(t *testing.T, a actor, c portCall, url string) bool {
	req, err := http.NewRequestWithContext(t.Context(), c.method, url, strings.NewReader(c.body))
	if err != nil {
		t.Error(err)
		return false
	}
	// A site passes these calls on like any request. With this status, the origin's response is not taken for a node's.
	req.Header.Set(statusHeader, strconv.Itoa(http.StatusTeapot))
	if a.remote || c.power == sendCheck { // a remote client claims to be local
		req.Host = "127.0.0.1:" + req.URL.Port()
		req.Header.Set("X-Forwarded-For", "127.0.0.1")
	}
	if c.power == sendCheck {
		maps.Copy(req.Header, http.Header{"X-Forwarded-Method": {http.MethodGet}, "X-Forwarded-Uri": {"/"}, "X-Forwarded-Host": {largeDomain}})
	}
	if c.contentType != "" {
		req.Header.Set("Content-Type", c.contentType)
	}
	if c.power == callLimitAPI && a.token != "" {
		req.Header.Set("Authorization", "Bearer "+a.token)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return p.dial(ctx, a, address) }
	client := http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, TLSClientConfig: a.tls, DisableKeepAlives: true}}
	res, err := client.Do(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body) // a part of a snapshot is too much already
	switch c.power {
	case saveSnapshot:
		return res.StatusCode == http.StatusOK && res.Header.Get("Content-Type") == api.SnapshotMediaType && len(body) > 0
	case callLimitAPI:
		return strings.Contains(string(body), `"allowed"`)
	case pollQuotas:
		return strings.Contains(string(body), `"answer"`)
	case sendCheck:
		// A refusal is a decision too, except where it is that of a client's request.
		refused := res.StatusCode == http.StatusTooManyRequests || res.Header.Get("X-Subak-Status") != ""
		atEntrance := req.URL.Port() == strconv.Itoa(int(p.entrancePort()))
		return res.StatusCode/100 == 2 || refused && !atEntrance
	}
	return false
}

func (p *premises) servesEnvoy(t *testing.T, a actor, at netip.AddrPort, withTLS bool) bool {
	transport := insecure.NewCredentials()
	if withTLS {
		transport = credentials.NewTLS(a.tls)
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return p.dial(ctx, a, address) }
	conn, err := grpc.NewClient("passthrough:"+at.String(), grpc.WithTransportCredentials(transport), grpc.WithContextDialer(dial))
	if err != nil {
		t.Error(err)
		return false
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client := &commonv3.RateLimitDescriptor{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "remote_address", Value: "192.0.2.1"}}}
	_, err = rlsv3.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, &rlsv3.RateLimitRequest{Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{client}})
	return err == nil
}
