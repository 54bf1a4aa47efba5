package config

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// modelTimeout is the response timeout of the OpenAI and Anthropic SDKs.
const modelTimeout = 10 * time.Minute

// Read reads the teams' key file. The error is a [Faults]. If every line is malformed, Read returns
// both an error and an empty list. A starting node fails on the error, while a running node applies
// the empty list, which revokes all keys.
func (a Auth) Read() (*teams.List, error) {
	wrong := func(line int, what, fix string) (*teams.List, error) {
		return nil, Faults{yamlfile.Origin{File: a.KeyFile, Line: line}.Fault("auth.key_file", what, fix)}
	}
	if info, err := os.Stat(a.KeyFile); err == nil && !info.Mode().IsRegular() { // reading a pipe would block
		return wrong(1, "is not a regular file", "name a file with a line for each key")
	}
	text, err := textfile.ReadFile(a.KeyFile, teams.FileBytesMax)
	if err != nil {
		what, fix := unreadable(err, "write a line with a team and its key to it, and let this user read it; to revoke all keys, leave it empty")
		return wrong(1, what, fix)
	}
	list, err := teams.Parse(string(text))
	if m, ok := errors.AsType[*teams.LineError](err); ok {
		_, err = wrong(m.Line, "the line "+m.What, m.Fix)
	}
	return list, err
}

// CheckKeyFiles reads the key file of every listener, and every keys_file. The error is a [Faults].
func (c *Config) CheckKeyFiles() error {
	for _, l := range c.Listeners {
		if l.Auth != nil {
			if _, err := l.Auth.Read(); err != nil {
				return err
			}
		}
	}
	for _, f := range c.KeysFiles() {
		if _, err := f.Read(nil); err != nil {
			return Faults{f.fault(err)}
		}
	}
	return nil
}

// gateway validates the listener settings for proxying teams to a model provider, and fills in the
// defaults that depend on them.
func (k frontendChecker) gateway(path string, l *Listener) {
	k.auth(path, l)
	if c := k.c; !k.Given("usage.names") && c.standalone && c.onlyGateways() {
		c.Usage.Names = c.anyClass(func(*Tenants) bool { return true })
	}
	for name, value := range l.AddHeaders {
		at := yamlfile.Join(path+".add_headers", name)
		if isSecret(name, value) {
			k.Fault(at, "is a credential, and add_headers would hand it to every client that is refused", "move it to set_headers of the backend that needs it")
		}
	}
	hasKey := false
	for at, b := range l.eachBackend(path) {
		hasKey = k.setHeaders(at, b) || hasKey
		b.keySource = k.keySource(at, b)
		k.keyWithoutTLS(at, b)
	}
	k.warnTwins(path, l)
	if at := path + ".rewrite_host"; hasKey && k.Given(at) && !l.RewriteHost {
		k.Fault(at, "is false, so a client could choose the Host that gets the key in set_headers", "remove it")
	}
	l.RewriteHost = l.RewriteHost || hasKey
	if !k.Given(path+".response_timeout") && l.callsModels() {
		l.ResponseTimeout = modelTimeout
	}
	teamsShareAccount := l.Auth != nil && (hasKey || l.callsModels()) // at the model provider
	if teamsShareAccount && !k.Given(path+".auth.isolate") {
		l.Auth.Isolate = true
		if !l.reachesProvider() { // it may still be one, so the default stays safe
			k.Warn(path+".auth", "isolates the teams because set_headers has a key, so routes other than those of model providers get 403; "+
				"if the backend serves no models, add isolate: false, and otherwise isolate: true")
		}
	}
	k.exposedKeys(path, l, hasKey)
}

// callsModels reports whether the listener proxies requests whose tokens or models it reads.
func (l *Listener) callsModels() bool {
	countsTokens := func(c Charge) bool { return c.Rule().Measure.CountsTokens() }
	matchesModel := func(r ClassRule) bool { return r.Match.Model != "" }
	proxies := len(l.Backends) > 0
	return proxies && (l.hasCharge(countsTokens) || slices.ContainsFunc(l.Rules, matchesModel))
}

// TagsObjects reports whether a listener may tag the IDs of objects at a model provider.
func (c *Config) TagsObjects() bool {
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.callsModels() || l.Auth != nil && l.Auth.Isolate })
}

// isSecret reports whether a header in add_headers is certainly a credential. Such a header is an
// error, so a name that merely contains "key" does not count.
func isSecret(name, value string) bool {
	name = http.CanonicalHeaderKey(name)
	namesCredential := credential.IsKeyHeader(name) || name == "Proxy-Authorization" ||
		strings.HasSuffix(name, "-Api-Key") || strings.HasSuffix(name, "-Subscription-Key") || strings.HasSuffix(name, "-Authorization")
	isProviderKey := strings.HasPrefix(value, "sk-")
	// In WWW-Authenticate, "Bearer" begins a challenge and not a token.
	isBearerToken := strings.HasPrefix(value, "Bearer ") && !strings.HasSuffix(name, "-Authenticate")
	return namesCredential || isProviderKey || isBearerToken
}

func (k frontendChecker) auth(path string, l *Listener) {
	if l.Auth == nil {
		return
	}
	if l.Auth.KeyFile == "" {
		k.Fault(path+".auth.key_file", "is missing", "name a file with a line for each key, such as teams.txt")
	}
	if s := l.Auth.SpentStatus; s != 0 && s != http.StatusPaymentRequired && s != http.StatusTooManyRequests {
		k.Fault(path+".auth.spent_status", fmt.Sprintf("%d is neither 402 nor 429", s), "write 402, at which coding agents stop")
	}
	if l.Check.Enabled {
		k.Fault(path+".auth", "cannot work with checks: the other proxy would pass the team's key on", "give this listener backends and no check, or let the other proxy check the keys")
	}
	for i, r := range l.Rules {
		at := fmt.Sprintf("%s.rules[%d]", path, i)
		k.tenantOfTeam(at+".tenant", r.Tenant)
		if slices.ContainsFunc(slices.Collect(maps.Keys(r.Match.Header)), credential.IsKeyHeader) {
			k.Fault(at+".match.header", readsTeamKey, "give the team its own limit: in tenants.named, or in the keys of a key limit")
		}
		if slices.ContainsFunc(r.Match.WithoutHeader, credential.IsKeyHeader) {
			k.Fault(at+".match.without_header", readsTeamKey, "remove it; a request without a key gets 401")
		}
	}
	k.tenantOfTeam(path+".tenant", l.Tenant)
	if l.Sticky != nil && credential.IsKeyHeader(l.Sticky.Header) {
		k.Fault(path+".sticky.header", readsTeamKey, "name another header")
	}
	for i := range k.c.KeyLimits {
		k.keyLimitAtGateway(fmt.Sprintf("key_limits[%d]", i), &k.c.KeyLimits[i], l)
	}
}

const readsTeamKey = "reads a header that auth removes, because it holds the team's key"

// keyLimitAtGateway reports a key limit that reads the header with a team's key. That is no error if
// the limit's other conditions may leave out the listener's requests.
func (k frontendChecker) keyLimitAtGateway(path string, limit *KeyLimit, l *Listener) {
	lacksKey := func(m Match) bool { return slices.ContainsFunc(m.WithoutHeader, credential.IsKeyHeader) }
	onlyLacksKey := func(m Match) bool { return lacksKey(m) && reflect.DeepEqual(m, Match{WithoutHeader: m.WithoutHeader}) }
	everyRequest := fmt.Sprintf("%s; so without_header matches every request at listener %s", readsTeamKey, l.Name)
	if slices.ContainsFunc(limit.Match, onlyLacksKey) {
		k.Fault(path+".match", everyRequest, k.c.anonymousLimitFix())
	} else if slices.ContainsFunc(limit.Match, lacksKey) && k.c.onlyGateways() {
		k.Warn(path+".match", everyRequest)
	}
	if !slices.ContainsFunc(limit.Per.parts(), func(s policy.Source) bool { return s.From == policy.Header && credential.IsKeyHeader(s.Name) }) {
		return
	}
	oneKey := fmt.Sprintf("%s; so all teams are one key at listener %s", readsTeamKey, l.Name)
	switch {
	case len(k.c.Listeners)+len(k.c.Envoy) == 1:
		k.Fault(path+".per", readsTeamKey, perTeamFix)
	case slices.Contains(limit.Per.parts(), policy.Source{From: policy.Tenant}):
	case len(limit.Match) == 0:
		k.Fault(path+".per", oneKey, k.c.countTeamsFix())
	default:
		k.Warn(path+".per", oneKey+"; "+k.c.countTeamsFix())
	}
}

// anonymousLimitFix returns how to keep a limit on the requests without a key from counting those of teams.
func (c *Config) anonymousLimitFix() string {
	if c.onlyGateways() {
		return "remove this limit; a request without a key gets 401"
	}
	return "add the host or path of the other frontends' requests to this match, or move the listener to a cluster of its own"
}

const perTeamFix = "write per: {tenant: true}, which is the team"

// countTeamsFix returns how a key limit can count teams. A key limit applies at every frontend, and
// at one without auth the tenant is either the same for all clients or not their key.
func (c *Config) countTeamsFix() string {
	if c.onlyGateways() {
		return perTeamFix
	}
	return "the frontends without auth need this per, so move the listener to a cluster of its own, and there " + perTeamFix
}

// onlyGateways reports whether every frontend checks teams' keys.
func (c *Config) onlyGateways() bool {
	return len(c.Envoy) == 0 && every(c.Listeners, func(l Listener) bool { return l.Auth != nil })
}

// tenantOfTeam validates a tenant field on a listener with auth, where the team is always the
// tenant.
func (k frontendChecker) tenantOfTeam(path string, t *TenantSource) {
	switch {
	case t == nil:
	case t.Header != "" || t.Client || t.Clearance:
		k.Fault(path, "names a tenant, but with auth the tenant is the team whose key a request shows", "remove it, or keep only key and priority")
	case credential.IsKeyHeader(t.Key):
		k.Fault(path+".key", "reads a header that auth removes", "remove it: the keys of a team share its part equally anyway")
	}
}

// setHeaders validates a backend's set_headers, and reports whether one of them is a provider's API
// key. Messages never include header values.
func (k frontendChecker) setHeaders(path string, b *Backend) (hasKey bool) {
	for _, name := range slices.Sorted(maps.Keys(b.SetHeaders)) {
		b.SetHeaders[name] = k.providerKey(yamlfile.Join(path+".set_headers", name), b, name, b.SetHeaders[name])
	}
	k.noteCredentials(path+".set_headers", b.SetHeaders)
	k.headers(path+".set_headers", b.SetHeaders)
	for name, value := range b.SetHeaders {
		at := yamlfile.Join(path+".set_headers", name)
		hasKey = hasKey || credential.IsKeyHeader(name) && value != ""
		switch http.CanonicalHeaderKey(name) {
		case "Host":
			k.Fault(at, "cannot be set here", "remove it; rewrite_host: true on the listener sends the backend's own name")
		case "Connection", "Content-Length", "Content-Encoding", "Accept-Encoding", "Expect", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Via":
			k.Fault(at, "is set by the node itself", "remove it")
		case "Authorization":
			if !strings.Contains(value, "Bearer ") && strings.HasPrefix(bareKey(value), "sk-") {
				k.Fault(at, "has a key without the word Bearer, which the provider would refuse", `write "Bearer ${env:NAME}"`)
			}
		}
		if strings.HasPrefix(value, redacted) {
			k.Fault(at, "has a value that subak config print has redacted", "write the value itself, or ${env:NAME} or ${file:PATH}")
		}
	}
	return hasKey
}

// backendPath validates the parts of a backend's URL other than scheme, host and port.
func (k frontendChecker) backendPath(path string, u *url.URL) {
	switch {
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		k.Fault(path, "has more than scheme, host, port and path", fmt.Sprintf("write %s://%s%s; a key belongs in set_headers, and clients send the query", u.Scheme, u.Host, strings.TrimSuffix(u.EscapedPath(), "/")))
	case slices.ContainsFunc(strings.Split(u.Path, "/"), func(name string) bool { return name == "." || name == ".." }):
		k.Fault(path, "has . or .. in its path", "write the path without them")
	}
}

// warnGateway warns about the teams' key file.
func (c *Config) warnGateway(l *Listener, warnf func(string, ...any)) {
	if l.Auth == nil {
		return
	}
	if _, err := os.Stat(l.Auth.KeyFile); err != nil {
		warnf("%s is not there yet; a node needs it to run", l.Auth.KeyFile)
		return
	}
	list, err := l.Auth.Read()
	switch {
	case list == nil:
		warnf("%v; a node does not start with this file, and one that runs keeps its last good keys", err)
		return
	case err != nil:
		warnf("%s has no keys and has malformed lines: a node does not start with it, and one that runs answers every request with 401", l.Auth.KeyFile)
	default:
		if _, keys := list.Count(); keys == 0 {
			warnf("%s has no keys, so every request to listener %s gets 401", l.Auth.KeyFile, l.Name)
		}
	}
	for _, problem := range list.Problems(l.Auth.KeyFile) {
		warnf("%s", problem)
	}
}

// withoutValues returns a copy of backends with all set_headers values redacted, since any header
// may be a credential. Printing later restores ${env:} and ${file:} references.
func withoutValues(backends []Backend) []Backend {
	backends = slices.Clone(backends)
	for i := range backends {
		headers := maps.Clone(backends[i].SetHeaders)
		for name, value := range headers {
			if value != "" {
				headers[name] = redacted
			}
		}
		backends[i].SetHeaders = headers
	}
	return backends
}

// ownHeaders converts set_headers to the form that package gate takes.
func (b *Backend) ownHeaders() *http.Header {
	if len(b.SetHeaders) == 0 {
		return nil
	}
	h := http.Header{}
	for name, value := range b.SetHeaders {
		h.Set(name, value)
	}
	return &h
}

// misplaced returns the fix for an unknown field that belongs in another section, where suggesting
// the most similar name would mislead.
func misplaced(path, key string) (fix string) {
	plain := strings.ReplaceAll(strings.ToLower(key), "-", "_")
	inBackend := strings.Contains(path[strings.LastIndexByte(path, '.')+1:], "backends[")
	switch {
	case foreignField(path, key) != "":
		return foreignField(path, key)
	case !strings.HasPrefix(path, "listeners["):
	case inBackend && strings.Contains(plain, "header"), inBackend && strings.HasSuffix(plain, "key"):
		return `write set_headers, such as {Authorization: "Bearer ${env:NAME}"}`
	case strings.Contains(plain, "header") && (strings.Contains(plain, "set") || strings.Contains(plain, "req")):
		return "headers for a backend belong to it: backends: [{url: ..., set_headers: {NAME: VALUE}}]"
	}
	return ""
}
