package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	envoyAddress = "127.0.0.1:8083"
	// envoyService begins a service whose domain d charges the budget api.
	envoyService = "\nenvoy:\n  - name: e\n    listen: " + envoyAddress + "\n    default: {budget: api}\n    "
	envoyBudgets = "budgets: [{name: api, limit: 1000/s}, {name: login, limit: 10/s}]\n"
	onlyAPI      = "budgets: [{name: api, limit: 1000/s}]\n"
	toRateLimit  = "replace Envoy's quota filter with the rate limit filter"
)

// envoyFilter calls the rate limit service as Envoy's filter does. Envoy itself is not available to the tests.
type envoyFilter struct {
	site
	client rlsv3.RateLimitServiceClient
	// actions has the header and the descriptor key of each action, as submatches 1 and 2. Both are empty
	// for the client's address.
	actions [][]string
}

func (s site) envoyWith(actions string, creds credentials.TransportCredentials) envoyFilter {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return s.network.Dial(ctx, "tcp", address)
	}
	conn, err := grpc.NewClient("passthrough:///"+envoyAddress, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	action := regexp.MustCompile(`header_name: "(.*?)", descriptor_key: "(.*?)"|remote_address: \{\}`)
	return envoyFilter{s, rlsv3.NewRateLimitServiceClient(conn), action.FindAllStringSubmatch(actions, -1)}
}

// passes returns how many requests of v the service admits.
func (e envoyFilter) passes(v visit) (passed int) {
	for i := range v.send {
		lines := strings.Split(strings.ReplaceAll(v.request, "#", strconv.Itoa(i)), "|")
		headers := map[string]string{"x-forwarded-for": fmt.Sprint("192.0.2.", i%250, ", ", v.from)}
		headers[":method"], headers[":path"], _ = strings.Cut(lines[0], " ")
		for _, line := range lines[1:] {
			name, value, _ := strings.Cut(line, ": ")
			headers[strings.ToLower(name)] = value
		}
		descriptor := &commonv3.RateLimitDescriptor{}
		for _, action := range e.actions {
			entry := &commonv3.RateLimitDescriptor_Entry{Key: action[2], Value: headers[strings.ToLower(action[1])]}
			if entry.Key == "" {
				entry.Key, entry.Value = "remote_address", v.from
			}
			if entry.Value != "" {
				descriptor.Entries = append(descriptor.Entries, entry)
			}
		}
		response, _ := e.client.ShouldRateLimit(e.t.Context(), &rlsv3.RateLimitRequest{Domain: "d", Descriptors: []*commonv3.RateLimitDescriptor{descriptor}})
		if response.GetOverallCode() == rlsv3.RateLimitResponse_OK {
			passed++
		}
		time.Sleep(v.every)
	}
	return passed
}

func (e envoyFilter) judge(visits ...visit) {
	e.t.Helper()
	for _, v := range visits {
		if got := e.passes(v); got < v.passes || got > max(v.passes, v.atMost) {
			e.t.Errorf("%s from %q: %d of %d passed, want %d to %d", v.request, v.from, got, v.send, v.passes, max(v.passes, v.atMost))
		}
	}
}

// withEnvoyService is withSite for a file that ends with an Envoy service. It removes the service at the end,
// because a killed node would leave gRPC's workers in the bubble.
func withEnvoyService(t *testing.T, file string, test func(site)) {
	withSite(t, file, func(s site) {
		rest, _, _ := strings.Cut(file, "envoy:")
		defer time.Sleep(time.Second)
		defer s.reload(s.head + rest)
		test(s)
	})
}

// envoyAdvice returns the output of subak snippet envoy, and all that it and config check warn of.
func envoyAdvice(t *testing.T, file string) (snippet, said string) {
	file = fmt.Sprintf(siteHead, t.TempDir()) + file
	got := subak(t, nil, "snippet", "envoy", fileOf(t, file), "--domain", "d")
	if got.code != 0 && !strings.Contains(got.err, "fix: ") {
		t.Fatalf("%s\n%s", got.err, file)
	}
	return got.out, strings.Join(strings.Fields(checked(t, file)+" "+got.err), " ")
}

// followAtEnvoy is like follow, for an Envoy with the generated actions, or else with its own.
func followAtEnvoy(t *testing.T, ownActions string, cases []followed) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			said := checked(t, fmt.Sprintf(siteHead, t.TempDir())+unedited(c.file))
			if !strings.Contains(said, "; fix: ") { // a file with errors has no snippet
				_, said = envoyAdvice(t, unedited(c.file))
			}
			file := edited(t, c.file, c.advice, said)
			actions, said := envoyAdvice(t, file)
			if regexp.MustCompile(c.advice).MatchString(said) || strings.Contains(said, "subak.yaml:") {
				t.Fatalf("after the fix: %s", said)
			}
			if ownActions != "" {
				actions = ownActions
			}
			withEnvoyService(t, file, func(s site) { s.envoyWith(actions, insecure.NewCredentials()).judge(c.visits...) })
		})
	}
}

// tenTimesASecond is a flood of two seconds, of which a budget of 10/s admits its share and its burst.
func tenTimesASecond(request string) visit {
	return visit{send: 100, request: request, every: 2 * soon, passes: 15, atMost: 31}
}

func unlimited(request string) visit {
	return visit{send: 50, request: request, every: 2 * soon, passes: 50}
}

func TestTheFixesForEnvoysRulesLimitTheirRequests(t *testing.T) {
	const wide, narrow = `{match: {path: "/*"}, budget: api}`, `{match: {path: "/login*"}, budget: login}`
	followAtEnvoy(t, "", []followed{{
		"the order", envoyBudgets + envoyService + "domains: [{name: d, rules: [<<" + wide + ", " + narrow + "|" + narrow + ", " + wide + ">>]}]",
		"put the narrower rule first", []visit{tenTimesASecond("GET /login"), unlimited("GET /page")},
	}})
}

func TestTheFixesForEnvoysQuotasApplyWhatQuotasLeaveOut(t *testing.T) {
	const (
		quota     = "<<quota: {enabled: true, ttl: 2s}|>>\n    "
		onlyQuota = quota + "<<rls: false|>>\n    "
		perClient = onlyAPI + "key_limits: [" + threeEach + "}]" + envoyService
	)
	eachClient := []visit{{send: 10, request: "GET /", from: "198.51.100.1", passes: 3}, {send: 10, request: "GET /", from: otherGuest, passes: 3}}
	followAtEnvoy(t, "", []followed{
		{"a key limit", perClient + quota, "key limits do not apply.*remove quota, and " + toRateLimit, eachClient},
		{"a key limit without rls", perClient + onlyQuota, "key limits do not apply.*remove quota and rls, and " + toRateLimit, eachClient},
		{
			"a method", envoyBudgets + envoyService + onlyQuota + "domains: [{name: d, budget: api, rules: [{match: {method: DELETE}, budget: login}]}]",
			"own method.*remove quota and rls, and " + toRateLimit,
			[]visit{tenTimesASecond("POST /|X-HTTP-Method-Override: DELETE"), tenTimesASecond("POST /?_method=DELETE"), unlimited("POST /")},
		},
		{
			"costs afterwards", "budgets: [{name: api, limit: 10/s}]" + envoyService + onlyQuota + "domains: [{name: d, budget: api, costs_afterwards: true}]",
			"books no costs.*remove quota and rls, and " + toRateLimit, []visit{tenTimesASecond("GET /")},
		},
	})
}

// rateLimitDir returns a directory with a ratelimit configuration of 3 requests for each user of a plan.
func rateLimitDir(t *testing.T) string {
	return filepath.Dir(fileOf(t, "domain: d\ndescriptors: [{key: plan, descriptors: [{key: user, rate_limit: {unit: day, requests_per_unit: 3}}]}]\n"))
}

const planAndUser = `header_name: "x-plan", descriptor_key: "plan" header_name: "x-user", descriptor_key: "user"`

func TestTheFixesForARateLimitConfigurationApplyItsLimits(t *testing.T) {
	file := onlyAPI + envoyService + fmt.Sprintf("ratelimit: {dir: %q}\n    <<quota: {enabled: true, ttl: 2s}|>>", rateLimitDir(t))
	if _, said := envoyAdvice(t, edits.ReplaceAllString(file, "$2")); !strings.Contains(said, "actions that send its keys, in its order") {
		t.Errorf("got %s", said)
	}
	followAtEnvoy(t, planAndUser, []followed{{
		"quotas", file, "ratelimit: does not apply.*remove quota, and " + toRateLimit,
		[]visit{{send: 10, request: "GET /|X-Plan: a|X-User: ann", passes: 3}, {send: 10, request: "GET /|X-Plan: a|X-User: bob", passes: 3}},
	}})
}

// The virtual network has only loopback addresses, so the node listens there, and config check sees a public one.
func TestTheFixesForAnExposedEnvoyServiceKeepStrangersFromItsLimits(t *testing.T) {
	cert, key := rig.NewCertificate()
	file := onlyAPI + fmt.Sprintf("envoy:\n  - name: e\n    listen: %s\n    default: {budget: api}\n    ratelimit: {dir: %q, http: 'JSON:8084'}\n    <<|tls: {cert_file: %q, key_file: %q, client_ca_file: %[3]q}>>",
		envoyAddress, rateLimitDir(t), fileOf(t, string(cert)), fileOf(t, string(key)))
	exposed := func(file, json string) string {
		return checked(t, fmt.Sprintf(siteHead, t.TempDir())+strings.NewReplacer(envoyAddress, "0.0.0.0:8083", "JSON", json).Replace(file))
	}
	file = edited(t, file, "add tls with cert_file, key_file and client_ca_file", exposed(unedited(file), "0.0.0.0"))
	if said := exposed(file, "0.0.0.0"); !strings.Contains(said, "let ratelimit.http listen on loopback") {
		t.Fatalf("got %s", said)
	}
	if said := exposed(file, "127.0.0.1"); said != "" {
		t.Fatalf("after the fixes: %s", said)
	}
	withEnvoyService(t, strings.Replace(file, "JSON", "127.0.0.1", 1), func(s site) {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(cert)
		with := func(cert, key []byte) credentials.TransportCredentials {
			pair, err := tls.X509KeyPair(cert, key)
			s.must(err)
			return credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}})
		}
		ann := visit{send: 10, request: "GET /|X-Plan: a|X-User: ann"}
		for _, stranger := range []credentials.TransportCredentials{insecure.NewCredentials(), credentials.NewTLS(&tls.Config{RootCAs: roots}), with(rig.NewCertificate())} {
			s.envoyWith(planAndUser, stranger).judge(ann)
		}
		ann.passes = 3
		s.envoyWith(planAndUser, with(cert, key)).judge(ann)

		local := http.Client{Transport: &http.Transport{DialContext: s.network.Dial, DisableKeepAlives: true}}
		const call = `{"domain": "d", "descriptors": [{"entries": [{"key": "plan", "value": "a"}, {"key": "user", "value": "ann"}]}]}`
		response, err := local.Post("http://127.0.0.1:8084/json", "application/json", strings.NewReader(call))
		s.must(err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusTooManyRequests {
			s.t.Errorf("/json answers %d above the limit", response.StatusCode)
		}
	})
}

func TestTheFixForAClearanceAtEnvoyServesClearedVisitors(t *testing.T) {
	const file = onlyAPI + "key_limits: [{name: k, match: {cleared: false}, per: {client: true}, limit: 3/hour}]" +
		"<<" + envoyService + "|" + siteListener + "budget: api\n    clearance: {challenge: true}>>"
	head := fmt.Sprintf(siteHead, t.TempDir())
	fixed := edited(t, file, "replace those services with a listener", checked(t, head+unedited(file)))
	if said := checked(t, head+fixed); said != "" {
		t.Fatalf("after the fix: %s", said)
	}
	withSite(t, fixed, func(s site) {
		response, _ := s.request("GET /?clear=true", otherGuest)
		cookie := response.Cookies()[0]
		s.judge(
			visit{send: 10, request: "GET /|Cookie: " + cookie.Name + "=" + cookie.Value, from: otherGuest, every: soon, passes: 10},
			visit{send: 10, request: "GET /|Cookie: " + cookie.Name + "=invented-#", every: soon, passes: 3},
		)
	})
}
