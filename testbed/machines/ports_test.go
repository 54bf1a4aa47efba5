//go:build linux && machines

package machines

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/testbed/fleet"
)

// curl returns the status of a request, or 000 if it has no response, and then the body.
func (m *machine) curl(user string, args ...string) string {
	command := []string{"setpriv", "--reuid", user, "--regid", user, "--clear-groups", "curl", "-qs", "--noproxy", "*", "-m", "10", "-w", "%{stderr}%{http_code}"}
	body, status, _ := m.Output(append(command, args...)...) // the status says what is wrong
	return status + " " + body
}

const root, nobody = "0", "65534"

func (m *machine) expectCurl(want, user string, args ...string) {
	m.site.t.Helper()
	if got := m.curl(user, args...); !strings.HasPrefix(got, want) {
		m.site.t.Errorf("at %s, as user %s, curl %s: got %.200q, want %s", m.Name, user, strings.Join(args, " "), got, want)
	}
}

// startAlone starts a single node with the given sections.
func (m *machine) startAlone(sections string) {
	m.Write(m.site.t, "subak.yaml", "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: api, limit: 100/s}]\n"+
		"key_limits: [{name: user, limit: 5/min}]\n"+sections)
	m.join("a")
	m.MustRun(m.site.t, "subak", "health", "--wait")
}

func aDecision(url string) []string {
	return []string{"-H", "Content-Type: application/json", "-d", `{"name": "user", "key": "ann"}`, url}
}

func TestAnotherUserOfTheMachineOnlyReads(t *testing.T) {
	t.Parallel()
	m := newSite(t, 1).machines[0]
	m.startAlone("limit_api: {}\n")
	const admin = "http://127.0.0.1:7947"
	for _, path := range []string{"/", "/readyz", "/metrics", "/v1/status"} {
		m.expectCurl("200", nobody, admin+path)
	}
	m.expectCurl(`200 {"role":"read"}`, nobody, admin+"/v1/access")
	for _, path := range []string{"/v1/snapshot", "/debug/pprof/heap"} {
		m.expectCurl("403", nobody, admin+path)
		m.expectCurl("200", root, admin+path)
	}
	for _, path := range []string{"/v1/freeze", "/v1/apply", "/v1/keys/block", "/v1/snapshot/restore"} {
		m.expectCurl("403", nobody, "-d", "{}", admin+path)
	}
	m.expectCurl(`403 {"error":"without a token`, nobody, aDecision("http://127.0.0.1:7900/v1/reset")...)
	m.expectCurl("200", root, aDecision("http://127.0.0.1:7900/v1/limit")...)
	m.MustRun(t, "subak", "limit", "api", "200/s")

	// The user's own node looks for the first one at its gossip port.
	m.Write(t, "other.yaml", "cluster: {name: c}\nnode: {name: b}\nnodes: [{name: a}, {name: b}]\nbudgets: [{name: api, limit: 100/s}]\n"+
		"gossip: {listen: '127.0.0.1:7956', seeds: ['127.0.0.1:7946']}\nadmin: {listen: '127.0.0.1:7957'}\n")
	m.Start(t, "SUBAK_INSECURE_GOSSIP=send", "subak", "run", "-c", "other.yaml")
	m.await(patience/4, func() string { return m.subak("status", "-c", "other.yaml") }, "no gossip key in common")
}

func TestFromAnotherMachineOnlyTLSCarriesATokenThatChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	a, b := s.machines[0], s.machines[1]
	secrets := map[string]string{}
	for _, name := range []string{"gossip.keys", "admin.token", "read.token", "other.token"} {
		secrets[name] = strings.TrimSpace(a.MustRun(t, "subak", "keygen"))
		a.Write(t, name, secrets[name])
	}
	b.CopyFrom(t, a.Machine)
	a.startAlone("limit_api: {}\ngossip: {key_file: gossip.keys}\nadmin: {listen: '0.0.0.0:7947', token_file: admin.token, read_token_file: read.token}\n")
	address := a.host.V4.String() + ":7947"
	bearer := func(name string) string { return "Authorization: Bearer " + secrets[name] }

	b.expectCurl("200", root, address+"/readyz")
	b.expectCurl("200", root, "-H", bearer("read.token"), address+"/metrics")
	b.expectCurl("403", root, "-H", bearer("admin.token"), address+"/v1/snapshot")
	b.expectCurl("403", root, "-H", bearer("admin.token"), "-d", "", address+"/v1/freeze")
	a.expectCurl("200", root, "-H", bearer("admin.token"), "127.0.0.1:7947/v1/snapshot")

	// The command line needs only its token, and curl the authority's certificate.
	b.MustRun(t, "subak", "limit", "api", "200/s", "--admin", address, "--token-file", "admin.token")
	b.MustRun(t, "subak", "snapshot", "save", "backup.snap", "--admin", address, "--token-file", "admin.token")
	b.MustRun(t, "subak", "members", "--admin", "https://"+address, "--token-file", "read.token")
	b.await(0, func() string { return b.subak("freeze", "--admin", address, "--token-file", "other.token") }, "the token was not sent")
	b.Write(t, "ca.pem", strings.TrimPrefix(a.curl(root, "127.0.0.1:7947/ca.pem"), "200 "))
	b.expectCurl("200", root, "--cacert", "ca.pem", "--resolve", "a:7947:"+a.host.V4.String(), "-H", bearer("admin.token"), "https://a:7947/v1/snapshot")

	key, err := base64.StdEncoding.DecodeString(secrets["gossip.keys"])
	s.must(err)
	ca, roots := authority.Of(key), x509.NewCertPool()
	roots.AddCert(ca.Root())
	asProxy := &http.Client{Transport: &http.Transport{
		DialContext: b.host.DialContext, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: ca.ServerName(), Certificates: []tls.Certificate{*ca.Proxy("web")}},
	}}
	if got := fleet.Get(asProxy, "https://"+address+"/v1/status", nil); got != http.StatusUnauthorized {
		t.Errorf("a proxy's certificate gets %d", got)
	}
}

func TestTheFixForOpenFrontendsAdmitsOnlyTheListedMachines(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	a, listed, stranger := s.machines[0], s.machines[1], s.machines[2]
	const token = "a-token-of-the-limit-api"
	a.Write(t, "api.token", token)
	a.Write(t, "limits/shop.yaml", "domain: shop\n")
	const file = "limit_api: {listen: '0.0.0.0:7900', token_file: api.token, PEERS}\n" +
		"envoy: [{name: e, listen: '0.0.0.0:8081', ratelimit: {dir: limits, http: '0.0.0.0:8080'}, PEERS}]\n"
	listing := func(m *machine) string {
		return strings.ReplaceAll(file, "PEERS", "trusted_peers: ["+m.host.V4.String()+"/32]")
	}
	a.startAlone(listing(listed))
	a.Write(t, "open.yaml", strings.Replace(a.Read(t, "subak.yaml"), listing(listed), strings.ReplaceAll(file, ", PEERS", ""), 1))
	a.await(0, func() string { return a.subak("config", "check", "open.yaml") }, "3 errors", "add trusted_peers", "list their networks in trusted_peers")

	host := "http://" + a.host.V4.String()
	expect := func(from *machine, overHTTP, overGRPC string) {
		t.Helper()
		from.expectCurl(overHTTP, nobody, append(aDecision(host+":7900/v1/limit"), "-H", "Authorization: Bearer "+token)...)
		from.expectCurl(overHTTP, nobody, host+":8080/healthcheck")
		from.expectCurl(overGRPC, nobody, "--http2-prior-knowledge", "-H", "Content-Type: application/grpc", "-d", "", host+":8081/grpc.health.v1.Health/Check")
	}
	expect(a, "200", "200")
	expect(listed, "200", "200")
	expect(stranger, "403", "000")

	a.Edit(t, "subak.yaml", func(text string) string { return strings.Replace(text, listing(listed), listing(stranger), 1) })
	s.must(a.node.Signal(syscall.SIGHUP))
	a.await(patience/4, a.log, "restarted because its callers changed")
	expect(listed, "403", "000")
	expect(stranger, "200", "200")
}
