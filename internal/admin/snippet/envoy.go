package snippet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// clientKey is the descriptor key under which Envoy sends a client's address.
const clientKey = "remote_address"

// hopsKey is the descriptor key from which the node notices a load balancer that Envoy does not trust.
const hopsKey = "x-forwarded-for"

// envoyTimeout is checkTimeout in Envoy's notation. gRPC states it to the node. Envoy has one timeout for all
// attempts of a call, so a call that waits for a restart needs envoyHold.
const envoyTimeout, envoyHold = "1.5s", "5s"

// envoyPlan is the data of Envoy's template. Values in JSON are valid YAML.
type envoyPlan struct {
	others
	Name, Domain, Address string
	Timeout               string // of a call to the rate limit service
	Quotas, Pass          bool
	Actions               []string // only for the rate limit service (RLS), not for quotas
	Buckets               []envoyBucket
	Rest                  envoyBucket
}

type envoyBucket struct {
	Predicate, ID string
	Pass          bool
}

type object = map[string]any

func inline(v any) string {
	text, _ := json.Marshal(v) // cannot fail: v has only maps, lists and strings
	return string(text)
}

func (w *writer) envoy() (*envoyPlan, error) {
	e, err := choose(w.cfg.Envoy, "envoy frontend", "--door", w.Frontend, func(e *config.Envoy) (string, string) { return e.Name, "" })
	if err != nil {
		return nil, err
	}
	if e.RateLimit != nil {
		if len(e.Domains) == 0 && w.Domain == "" {
			return nil, fmt.Errorf("envoy frontend %s takes its domains from the rate limit configuration; fix: name one with --domain", e.Name)
		}
		w.warn("the snippet does not cover the frontend's ratelimit: a limit there applies only once the rate limit filter has actions that send its keys, in its order")
	}
	d := &config.Domain{Name: cmp.Or(w.Domain, e.Name)} // without configured domains, the frontend's default applies to any domain
	if len(e.Domains) > 0 {
		if d, err = choose(e.Domains, "domain", "--domain", w.Domain, func(d *config.Domain) (string, string) { return d.Name, "" }); err != nil {
			return nil, err
		}
	}
	p := &envoyPlan{Name: e.Name, Domain: inline(d.Name), Quotas: e.Quota.Enabled, Timeout: envoyTimeout}
	if p.Address, err = w.envoyAddress(e); err != nil {
		return nil, err
	}
	if p.Pass, err = w.passesAll(); err != nil {
		return nil, err
	}
	if !p.Pass {
		p.Timeout = envoyHold
	}
	if p.others, err = w.others(e.Name, 0); err != nil {
		return nil, err
	}
	if p.HasNames() && strings.HasPrefix(p.Address, "{pipe") {
		return nil, errors.New("a cluster of Envoy cannot have a unix socket and DNS names; fix: let the frontend listen on a loopback port, or write IP addresses in gossip.seeds")
	}
	if !p.Quotas {
		p.Actions = w.envoyActions(e, d)
		return p, nil
	}
	if len(w.cfg.KeyLimits) > 0 {
		w.ignored("key_limits")
	}
	w.warn("Envoy calls its quota filter unfinished; without quota.enabled on the frontend, this prints the rate limit filter")
	p.Rest = envoyBucket{ID: bucketID(map[string]string{"subak": "rest"}), Pass: p.Pass}
	for _, r := range d.Rules {
		p.Buckets = append(p.Buckets, envoyBucket{w.predicate(r), bucketID(r.Match), p.Pass})
		if r.Match["method"]+r.Match[":method"] != "" {
			return nil, fmt.Errorf("the quota filter of Envoy matches only a request's own method, so X-HTTP-Method-Override or _method would bypass a rule; fix: %s", e.WithoutQuotasFix())
		}
		if r.Tenant != "" {
			w.ignored("tenant")
		}
	}
	return p, nil
}

func (w *writer) envoyAddress(e *config.Envoy) (string, error) {
	if e.Listen.Network == "unix" && w.Address == "" && e.TLS.Files() == nil {
		return fmt.Sprintf("{pipe: {path: %s}}", inline(e.Listen.Address)), nil
	}
	// For a unix socket, listen is zero. --address or TLS is then set, so frontendAddress ignores it.
	listen, _ := netip.ParseAddrPort(e.Listen.Address)
	at, err := w.frontendAddress(listen, e.TLS)
	return fmt.Sprintf("{socket_address: {address: %q, port_value: %d}}", at.Addr(), at.Port()), err
}

// headerOf guesses which header a descriptor key stands for.
func headerOf(key string) string {
	switch name := strings.ToLower(strings.TrimPrefix(key, ":")); name {
	case "path", "method", "authority", "scheme":
		return ":" + name
	case "host":
		return ":authority"
	default:
		return strings.ReplaceAll(name, "_", "-")
	}
}

// envoyActions returns the Envoy rate limit actions that build a single descriptor with all the
// keys that the frontend reads. The path is always included so that the descriptor is never empty,
// because Envoy does not limit a request without a descriptor.
func (w *writer) envoyActions(e *config.Envoy, d *config.Domain) (actions []string) {
	keys := append(keyEntries(w.cfg.KeyPolicy()), "path", e.ClientKey)
	for _, r := range d.Rules {
		keys = append(slices.AppendSeq(keys, maps.Keys(r.Match)), r.Tenant)
	}
	if slices.Contains(keys, "method") || slices.Contains(keys, ":method") {
		overrides := methodoverride.Headers()
		keys = append(keys, overrides[:]...)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	for _, key := range keys {
		switch key {
		case "":
		case clientKey:
			actions = append(actions, "remote_address: {}")
			if countsClients(w.cfg.KeyPolicy()) && !slices.Contains(keys, hopsKey) {
				actions = append(actions, headerAction(hopsKey, hopsKey))
			}
		default:
			actions = append(actions, headerAction(headerOf(key), key))
		}
	}
	return actions
}

func headerAction(header, key string) string {
	return fmt.Sprintf("request_headers: {header_name: %s, descriptor_key: %s, skip_if_absent: true}", inline(header), inline(key))
}

func countsClients(limits []policy.Limit) bool {
	return slices.ContainsFunc(limits, func(l policy.Limit) bool { return slices.Contains(l.Per, policy.Source{From: policy.Client}) })
}

// bucketID returns the ID of a rule's Envoy quota bucket. The ID consists of the rule's match
// patterns. Each pattern matches its own literal text, so the node finds the rule by matching the
// ID as it would match a request.
func bucketID(match map[string]string) string {
	id := object{}
	for key, pattern := range match {
		id[key] = object{"string_value": cmp.Or(pattern, "*")}
	}
	return inline(id)
}

func (w *writer) predicate(r config.DescriptorRule) string {
	var all []object
	match := r.Match
	for _, key := range slices.Sorted(maps.Keys(match)) {
		input := object{"@type": "type.googleapis.com/envoy.extensions.matching.common_inputs.network.v3.SourceIPInput"}
		if key != clientKey {
			input = object{"@type": "type.googleapis.com/envoy.type.matcher.v3.HttpRequestHeaderMatchInput", "header_name": headerOf(key)}
		}
		pattern := re2(match[key], ".*")
		if hostname.IsDescriptorKey(key) {
			pattern = authorityRE2(match[key])
		} else if envoy.IsPathPattern(key, match[key]) {
			pattern = envoyPathRE2(match[key], r.Allow)
		}
		all = append(all, object{"single_predicate": object{
			"input":       object{"name": key, "typed_config": input},
			"value_match": object{"safe_regex": object{"google_re2": object{}, "regex": pattern}},
		}})
	}
	if len(all) == 1 {
		return inline(all[0])
	}
	return inline(object{"and_matcher": object{"predicate": all}})
}

// re2 translates a wildcard pattern into a regular expression, with star for each wildcard.
func re2(pattern, star string) string {
	return strings.ReplaceAll(regexp.QuoteMeta(cmp.Or(pattern, "*")), `\*`, star)
}

// authorityRE2 matches every spelling of the hosts of a pattern. A wildcard does not extend into the
// port, where a client could otherwise add the rest of a name.
func authorityRE2(pattern string) string {
	name, port := hostname.SplitPort(pattern)
	star := "[^:]*"
	if name == "" || name == "*" || name[0] == '[' {
		star = ".*"
	}
	text := "(?i)" + re2(hostname.Pattern(name), star) + `\.*`
	if port == "" {
		return text + "(:.*)?"
	}
	return text + ":0*" + re2(port, ".*")
}
