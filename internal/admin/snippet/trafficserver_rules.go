package snippet

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// The snippet carries a rule's numeric settings to the second pass. No plugin can read a rule's strategy, or its settings
// for TLS and DNS. So those move into a rule for the second pass, which the site's rule names.

// luaFile is the name under which Traffic Server loads the snippet.
const luaFile = "subak.lua"

func (t *trafficServerFiles) checkRules(name string, depth int) {
	for _, l := range t.lines(name) {
		words := wordsOf(l)
		switch {
		case len(words) > 1 && words[0] == ".include" && depth < includeDepthMax:
			for _, included := range words[1:] {
				for _, file := range t.filesAt(included, "*") {
					t.checkRules(file, depth+1)
				}
			}
		case len(words) < 3 || !strings.Contains(words[0], "map") || words[0] == "reverse_map":
		case strings.Contains(words[1], fmt.Sprintf(".subak:%d/", t.Origins.Port())):
			t.rules = append(t.rules, strings.Join(words[:3], " "))
			_, host, _ := strings.Cut(words[1], "://")
			host, _, _ = strings.Cut(host, ":")
			t.secondRules[host] = append(t.secondRules[host], t.divide(words).settings...)
		case strings.Contains(words[2]+"/", "://"+t.Node.String()+"/"):
			t.found.refuse(l, "this rule leads to the node, which hides the origin from cache.config; give it the origin's URL")
		default:
			t.checkRule(l, words)
		}
	}
}

// remapRule is a rule of remap.config, divided between the passes.
type remapRule struct {
	line        span
	kept        []string // the words that remain
	strategy    []string
	settings    []record // for the second pass
	second      string   // the host of the second rule, if this one already names it
	sendsProxy  bool
	retriesRead bool // see retriesCacheRead
}

func (t *trafficServerFiles) checkRule(l span, words []string) {
	r := t.divide(words)
	r.line = l
	t.siteRules = append(t.siteRules, r)
	switch {
	case r.sendsProxy:
		t.found.refuse(l, whyNoProxyProtocol+", and remove proxy.config.http.proxy_protocol_out")
	case applying(r.settings, sniPolicy).value == "server_name":
		t.found.refuse(l, "the second pass has no TLS name from the visitor; write host for server_name")
	case r.second != "" && len(r.kept) != len(words):
		t.found.refuse(l, "only the second pass connects to the origin; move the strategy and the settings for TLS and DNS into the rule that "+luaFile+" names")
	case r.second != "":
		t.splitRules = append(t.splitRules, r)
	case len(r.strategy)+len(r.settings) > 0:
		t.found.replace(l, r.split(words[1], t.Origins.Port()), "only the second pass connects to the origin, so it needs this rule's strategy and settings for TLS and DNS")
	}
}

// checkSplitRules wants the settings in a rule's files at its second rule too. A file can change after the rule was split.
func (t *trafficServerFiles) checkSplitRules() {
	for _, r := range t.splitRules {
		missing := slices.DeleteFunc(slices.Clone(r.settings), func(s record) bool {
			return applying(t.secondRules[r.second], s.name).value == applying(r.settings, s.name).value
		})
		if len(missing) > 0 {
			t.found.refuse(r.line, fmt.Sprintf("only the second pass connects to the origin; add %s to the end of the rule for %s", confRemap(missing), r.second))
		}
	}
}

func confRemap(settings []record) string {
	words := []string{"@plugin=conf_remap.so"}
	for _, s := range settings {
		words = append(words, "@pparam="+s.name+"="+s.value)
	}
	return strings.Join(words, " ")
}

func (t *trafficServerFiles) divide(words []string) (r remapRule) {
	var plugin string
	for i, word := range words {
		if name, ok := strings.CutPrefix(word, "@plugin="); ok {
			plugin = filepath.Base(name)
		}
		parameter, isParameter := strings.CutPrefix(word, "@pparam=")
		name, value, isInline := strings.Cut(parameter, "=")
		switch {
		case strings.HasPrefix(word, "@strategy="):
			r.strategy = append(r.strategy, word)
			continue
		case !isParameter:
		case plugin == "tslua.so":
			if filepath.Base(strings.TrimPrefix(words[i-1], "@pparam=")) == luaFile {
				r.second = parameter + ".subak"
			}
		case plugin == "conf_remap.so" && isInline:
			if r.take(name, value) {
				continue
			}
		case plugin == "conf_remap.so":
			for _, s := range t.records(parameter) {
				r.take(s.name, s.value)
			}
		case plugin == "header_rewrite.so":
			r.takeFrom(t.lines(parameter))
		}
		r.kept = append(r.kept, word)
	}
	return r
}

// takeFrom reads a file of header_rewrite.
func (r *remapRule) takeFrom(lines []span) {
	for _, l := range lines {
		if words := wordsOf(l); len(words) > 2 && words[0] == "set-config" {
			r.take(words[1], strings.Trim(words[2], `"`))
		}
	}
}

// take notes a setting, and reports whether it belongs to the second rule.
func (r *remapRule) take(name, value string) bool {
	r.sendsProxy = r.sendsProxy || sendsProxyProtocol(name, value)
	r.retriesRead = r.retriesRead || retriesCacheRead(name, value)
	moves := strings.HasPrefix(name, "proxy.config.ssl.client.") || name == "proxy.config.hostdb.ip_resolve"
	if moves {
		r.settings = append(r.settings, record{name: name, value: value})
	}
	return moves
}

// split returns the two rules. The name of the second comes from the first's text, so that no two rules share it.
func (r *remapRule) split(from string, port uint16) string {
	name, scheme := fmt.Sprintf("rule-%.4x", sha256.Sum256([]byte(strings.Join(r.kept, " ")))), "http"
	if strings.HasPrefix(from, "ws") {
		scheme = "ws"
	}
	var first []string
	for i, word := range r.kept {
		hasParameters := i+1 < len(r.kept) && strings.HasPrefix(r.kept[i+1], "@pparam=")
		if hasParameters || !strings.HasSuffix(word, "conf_remap.so") {
			first = append(first, word)
		}
	}
	// The snippet stands before the rule's own plugins, any of which may stop the later ones.
	at := slices.IndexFunc(first, func(word string) bool { return strings.HasPrefix(word, "@plugin=") })
	if at < 0 {
		at = len(first)
	}
	first = slices.Insert(first, at, "@plugin=tslua.so", "@pparam="+luaFile, "@pparam="+name)
	second := append([]string{fmt.Sprintf("map_with_recv_port %s://%s.subak:%d/ %[1]s://origins.subak/", scheme, name, port)}, r.strategy...)
	if len(r.settings) > 0 {
		second = append(second, confRemap(r.settings))
	}
	return strings.Join(first, " ") + "\n" + strings.Join(second, " ")
}
