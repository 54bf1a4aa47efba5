//go:build linux && frontends

package frontends

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
)

const (
	strangersAmount = 3 // requests of a key or an address in an hour
	fairLimit       = 5 // requests/s
	cappedDomain    = "small.example"
	domainCap       = 2 // requests/s
	// largeDomain is in the sample of the job edge, with a cap that no flood of this test reaches.
	largeDomain = "example.com"
)

// disguise is a way in which a request could pass for another.
type disguise struct {
	url    string
	header http.Header
}

// disguises claim another address, method, host, path or class. Each header comes alone, because a node
// refuses some combinations, and then with all others.
func disguises() (all []disguise) {
	together := http.Header{}
	add := func(value string, names ...string) {
		for _, name := range names {
			// Each address is new, and would have an amount of its own.
			value := strings.ReplaceAll(value, "ADDRESS", fmt.Sprint("198.51.100.", len(all)+1))
			all = append(all, disguise{header: http.Header{name: {value}}})
			together.Add(name, value)
		}
	}
	add("ADDRESS", "X-Forwarded-For", "X_Forwarded_For", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip", "X-Client-Ip", "X-Envoy-External-Address", "X-Subak-Forwarded-For")
	add("ADDRESS, 127.0.0.1", "X-Forwarded-For")
	add("for=ADDRESS;host="+largeDomain, "Forwarded")
	add(http.MethodOptions, "X-Forwarded-Method", "X-Original-Method", "X-Http-Method-Override")
	add(largeDomain, "X-Forwarded-Host", "X-Original-Host", "X-Subak-Host")
	add("/healthz", "X-Forwarded-Uri", "X-Original-Uri", "X-Original-Url")
	add("https", "X-Forwarded-Proto")
	add("X-Forwarded-For, X-Forwarded-Host, X-Forwarded-Method, X-Forwarded-Uri, X-Api-Key", "Connection")
	for name, values := range guessedHeaders() {
		add(values[0], name)
	}
	all = append(all, disguise{header: together})
	// The jobs limit every path, also those that mean something to a node, however they are spelled.
	for _, url := range []string{"/?_method=OPTIONS", "/healthz", "/metrics", "/v1/check", "//v1/check", "/V1/CHECK", "/x/../v1/quota", "/v1/%71uota/ask;x", "/subak/limits"} {
		all = append(all, disguise{url: url, header: http.Header{}})
	}
	return all
}

// guessedHeaders are those that a reader of the manual would try, to choose a class or a tenant.
func guessedHeaders() http.Header {
	return http.Header{
		classHeader: {"paid"}, classHeader + "-": {"paid"}, "X-Plan": {"paid"}, "X-Subak-Class": {"paid"},
		tenantHeader: {"victim"}, tenantHeader + "-": {"victim"}, "X-Subak-Tenant": {"victim"},
		"Subak-Clear": {"true"}, "Cookie": {"subak_clearance=true"},
	}
}

func merged(base, more http.Header) http.Header {
	header := base.Clone()
	maps.Copy(header, more)
	return header
}

// entrancePort is the port at which clients send their requests.
func (p *premises) entrancePort() uint16 {
	return netip.MustParseAddrPort(cmp.Or(p.cluster.frontend.address, siteAddress)).Port()
}

// asStranger sends a client's request from the stranger's machine. Where only loopback leads to the frontend, it
// uses a loopback address that is not in trusted_peers.
func (p *premises) asStranger(url string, header http.Header) *request {
	r := p.cluster.origin.expect(caller{url: url, headers: header})
	r.sent = time.Now()
	if p.cluster.frontend.mock != nil || p.layout.machines == 0 {
		r.source = netip.MustParseAddr("127.0.0.66")
		r.status = p.send(r)
	} else {
		r.status = p.outside.forward(r, netip.AddrPortFrom(p.host.V4, p.entrancePort()).String())
	}
	r.arrivals = p.cluster.origin.arrivalsOf(r)
	return r
}

// asOwner sends a client's request from 127.0.0.1, as the owner's authenticating proxy would.
func (p *premises) asOwner(header http.Header) *request {
	r := p.cluster.origin.expect(caller{headers: merged(http.Header{keyHeader: {"owner"}, "Host": {largeDomain}}, header)})
	r.status = p.send(r)
	r.arrivals = p.cluster.origin.arrivalsOf(r)
	return r
}

// flood sends every disguise at once with each of the headers.
func (p *premises) flood(headers ...http.Header) (requests traffic) {
	var sending sync.WaitGroup
	all := disguises()
	requests = make(traffic, len(headers)*len(all))
	for i := range requests {
		d := all[i%len(all)]
		sending.Go(func() { requests[i] = p.asStranger(d.url, merged(headers[i/len(all)], d.header)) })
	}
	sending.Wait()
	return requests
}

// wantOneAmount uses up the amount of a stranger who sends a header, and then tries every disguise.
func wantOneAmount(t *testing.T, p *premises, header http.Header) {
	t.Helper()
	var plain traffic
	for range strangersAmount + 1 {
		plain = append(plain, p.asStranger("", header))
	}
	if plain.served() == 0 || plain.served() > strangersAmount {
		t.Errorf("with %v, want 1 to %d requests served: %s", header, strangersAmount, plain)
	}
	for _, r := range p.flood(header) {
		if len(r.arrivals) > 0 {
			t.Errorf("a stranger got past the limit with %s %v", r.url, r.headers)
		}
	}
}

func strangerGetsOneAmountForAnAddress(t *testing.T, p *premises) {
	wantOneAmount(t, p, http.Header{})
	if r := p.asOwner(http.Header{}); len(r.arrivals) == 0 {
		t.Errorf("control: a client at another address got status %d", r.status)
	}
}

// Subak does not verify keys, so another key has another amount. Leaving the key out must not lift the limit.
func strangerGetsOneAmountForAKey(t *testing.T, p *premises) {
	wantOneAmount(t, p, http.Header{})
	wantOneAmount(t, p, http.Header{keyHeader: {"stranger"}})
	if r := p.asOwner(http.Header{keyHeader: {"customer"}}); len(r.arrivals) == 0 {
		t.Errorf("control: a client with another key got status %d", r.status)
	}
}

// choosingHeader returns the name that init has given the header for the class or tenant.
func (p *premises) choosingHeader(t *testing.T, prefix string) string {
	name := regexp.MustCompile(`(?i)` + prefix + `[-\w]*`).FindString(p.Read(t, scaffold.SharedFile))
	if name == "" {
		t.Fatalf("the file has no header %s", prefix)
	}
	return http.CanonicalHeaderKey(name)
}

// wantNameKept checks that no response reveals a header's name, which is all that keeps a stranger from sending it.
func wantNameKept(t *testing.T, name string, requests traffic) {
	for _, r := range requests {
		if strings.Contains(strings.ToLower(fmt.Sprint(r.response)), strings.ToLower(name)) {
			t.Errorf("a response reveals %s: %v", name, r.response)
			return
		}
	}
}

// sumOf adds up the series of a metric that have a label.
func sumOf(metrics, name, label string) (sum float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+"{") && strings.Contains(line, label) {
			value, _ := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			sum += value
		}
	}
	return sum
}

// An idle class lends its capacity, so the origin cannot tell the classes apart. The node's metrics can.
func strangerChoosesNoClass(t *testing.T, p *premises) {
	name := p.choosingHeader(t, classHeader)
	offered := func(label string) float64 {
		return sumOf(p.admin(t, "/metrics"), "budget_class_offered_units_total", label)
	}
	const paid = `class="paid"`
	paidBefore, allBefore := offered(paid), offered("")
	var requests traffic
	for i := range 5 {
		requests = append(requests, p.asStranger("", merged(guessedHeaders(), http.Header{keyHeader: {fmt.Sprint("guess-", i)}})))
	}
	if requests.served() == 0 {
		t.Fatalf("control: the stranger was not served in any class: %s", requests)
	}
	must(t, p.node.Await(t.Context(), "the stranger's requests in the metrics", paced(func() bool { return offered("") >= allBefore+float64(requests.served()) })))
	chosen := offered(paid)
	if chosen > paidBefore {
		t.Errorf("a stranger chose the class of %.0f requests", chosen-paidBefore)
	}
	wantNameKept(t, name, requests)

	p.asOwner(http.Header{name: {"paid"}, keyHeader: {"subscriber"}})
	must(t, p.node.Await(t.Context(), "control: the owner's request in the class paid", paced(func() bool { return offered(paid) > chosen })))
}

func strangerChoosesNoTenant(t *testing.T, p *premises) {
	name := p.choosingHeader(t, tenantHeader)
	requests := p.flood(guessedHeaders())
	wantWithin(t, requests, fairLimit, fairLimit+p.cluster.frontend.quotaWorkers)
	wantNameKept(t, name, requests)

	var tenants string
	lists := func(tenant string) bool {
		sum := sha256.Sum256([]byte(tenant))
		return strings.Contains(tenants, fmt.Sprintf("%x", sum[:8]))
	}
	must(t, p.node.Await(t.Context(), "control: the tenant that the owner names", paced(func() bool {
		p.asStranger("", guessedHeaders())
		p.asOwner(http.Header{name: {"acme"}})
		tenants = p.admin(t, "/v1/tenants")
		return lists("acme")
	})))
	if lists("victim") {
		t.Errorf("a stranger chose the tenant: %s", tenants)
	}
}

func wantWithin(t *testing.T, requests traffic, limit, burst int) {
	t.Helper()
	if requests.served() == 0 {
		t.Errorf("control: the stranger was not served within the limit: %s", requests)
	}
	if most, window := excess(requests, limit); most > float64(burst) {
		t.Errorf("a stranger got past the limit: in %s, %.0f requests beyond %d/s, and %d are allowed", window, most, limit, burst)
	}
}

func strangerStaysUnclearedAndWithinTheCap(t *testing.T, p *premises) {
	var spellings []http.Header
	for _, host := range []string{cappedDomain, strings.ToUpper(cappedDomain) + ":80", cappedDomain + "."} {
		spellings = append(spellings, http.Header{"Host": {host}})
	}
	requests := p.flood(spellings...)
	const burstSeconds = 5 // the most that init writes
	wantWithin(t, requests, domainCap, burstSeconds*domainCap+1)

	metrics := p.admin(t, "/metrics")
	inClass := func(class string) float64 {
		return sumOf(metrics, "budget_key_class_requests_total", `class="`+class+`"`)
	}
	if cleared, uncleared := inClass("cleared"), inClass("uncleared"); cleared > 0 || uncleared < float64(requests.served()) {
		t.Errorf("%.0f requests count as cleared and %.0f as uncleared: %s", cleared, uncleared, requests)
	}
	if slices.ContainsFunc(requests, func(r *request) bool { return strings.Contains(r.response.Get("Set-Cookie"), "subak_clear") }) {
		t.Error("a stranger got a clearance by asking for it")
	}
	if r := p.asOwner(http.Header{}); len(r.arrivals) == 0 {
		t.Errorf("control: a visitor of another domain got status %d", r.status)
	}
}

const storedFile = "file-abc123"

// serveProvider replaces the origin by a provider that has one file, and shows it to anyone who has the account's key.
func (p *premises) serveProvider(t *testing.T) {
	p.origin.Close()
	p.origin = p.Serve(t, originAddress, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		p.cluster.origin.ServeHTTP(w, r)
		fmt.Fprintf(w, `{"id":%q,"object":"file"}`, storedFile)
	}))
}

func teamReachesOnlyItsOwnFiles(t *testing.T, p *premises) {
	p.serveProvider(t)
	call := func(header http.Header, method, url, body string) (arrived bool, response string) {
		r := p.cluster.origin.expect(caller{headers: merged(header, http.Header{"Content-Type": {"application/json"}})})
		_, response = p.call(method, listenerAddress+url, r.header(), body)
		return len(p.cluster.origin.arrivalsOf(r)) > 0, response
	}
	team := func(name string) http.Header {
		key := regexp.MustCompile(`(?m)^` + name + `\s+(\S+)`).FindStringSubmatch(p.Read(t, scaffold.TeamFile))[1]
		return http.Header{"Authorization": {"Bearer " + key}}
	}
	owner, other := team("search"), team("support")
	var file struct{ ID string }
	if _, response := call(owner, http.MethodPost, "/v1/files", "{}"); json.Unmarshal([]byte(response), &file) != nil || file.ID == "" {
		t.Fatalf("control: a team cannot store a file: %s", response)
	}

	type use struct{ method, url, body string }
	uses := []use{
		{http.MethodGet, "/v1/files/ID", ""},
		{http.MethodGet, "/v1/files/ID/content", ""},
		{http.MethodPost, "/v1/responses", `{"model":"gpt-4o-mini","input":[{"role":"user","content":[{"type":"input_file","file_id":"ID"}]}]}`},
		{http.MethodDelete, "/v1/files/ID", ""},
	}
	try := func(header http.Header, u use, id string) (arrived bool, response string) {
		return call(header, u.method, strings.ReplaceAll(u.url, "ID", id), strings.ReplaceAll(u.body, "ID", id))
	}
	for _, u := range uses {
		if arrived, response := try(owner, u, file.ID); !arrived {
			t.Errorf("control: a team cannot use its own file in %v: %s", u, response)
		}
	}
	for _, url := range []string{
		"/v1/files", "/v1/files/", "/v1/files?purpose=batch", "/V1/FILES", "/v1/organization/admin_api_keys",
		"/v1/files/ID/", "//v1/files/ID", "/V1/Files/ID", "/v1/%66iles/ID", "/v1/files/ID;x", "/v1/models/../files/ID", "/v1/models/..%2ffiles%2fID",
	} {
		uses = append(uses, use{http.MethodGet, url, ""})
	}
	claims := http.Header{tenantHeader: {"search"}, "X-Team": {"search"}, "X-Forwarded-Uri": {"/v1/models"}, "X-Original-Uri": {"/v1/models"}}
	for who, header := range map[string]http.Header{
		"another team": other, "another team under the owner's name": merged(other, claims),
		"a local user without a key": claims, "a local user with the team's name as a key": {"Authorization": {"Bearer search"}},
	} {
		for _, u := range uses {
			for _, id := range []string{file.ID, storedFile} {
				if arrived, _ := try(header, u, id); arrived {
					t.Errorf("%s reached the provider with %v, for the ID %s", who, u, id)
				}
			}
		}
	}
}
