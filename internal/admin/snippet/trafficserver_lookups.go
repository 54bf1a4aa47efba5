package snippet

import (
	"net/netip"
	"net/url"
	"regexp"
	"slices"
)

// The snippet sets the node's address after the cache lookup. Version 10 ignores that address if it has resolved the
// origin's name before, or if it delays the lookup's hook. The snippet would then fail those misses.

const whyNoEarlyLookup = "version 10 would resolve the origin's name before it looks into the cache, and then not turn to the node"

const whyNoReadRetry = "from version 10.2, this would choose the server before the snippet turns to the node"

func retriesCacheRead(name, value string) bool {
	return name == "proxy.config.http.cache.open_write_fail_action" && (value == "5" || value == "6")
}

// checkEarlyLookups finds those settings in a configuration of version 10.
func (t *trafficServerFiles) checkEarlyLookups(records []record, cacheFile, parentFile string) {
	for _, s := range records {
		switch {
		case s.name == "proxy.config.http.doc_in_cache_skip_dns" && s.value == "0":
			t.found.rewrite(s, s.value, "1", whyNoEarlyLookup)
		case s.name == "proxy.config.http.cache.http" && s.value == "0":
			t.found.rewrite(s, s.value, "1", whyNoEarlyLookup+"; to store nothing, add dest_domain=. action=never-cache to "+cacheFile)
		case retriesCacheRead(s.name, s.value):
			t.found.rewrite(s, s.value, "2", whyNoReadRetry)
		}
	}
	byAddress, byName := regexp.MustCompile(`(?i)(^|\s)dest_ip\s*=`), regexp.MustCompile(`(?i)(^|\s)dest_(host|domain)\s*=`)
	parents := t.lines(parentFile)
	for _, l := range slices.Concat(t.lines(cacheFile), parents) {
		if byAddress.MatchString(l.text()) {
			t.found.refuse(l, whyNoEarlyLookup+"; select the rule with dest_host or dest_domain")
		}
	}
	hasParentsByName := slices.ContainsFunc(parents, func(l span) bool { return byName.MatchString(l.text()) })
	for _, r := range t.siteRules {
		if r.retriesRead {
			t.found.refuse(r.line, whyNoReadRetry+"; write 2 for this rule's open_write_fail_action")
		} else if hasParentsByName && hasNumericHost(wordsOf(r.line)[2]) {
			t.found.refuse(r.line, "because "+parentFile+" has rules for hosts, "+whyNoEarlyLookup+"; give the origin a name, in DNS or /etc/hosts, and check which rule of "+
				parentFile+" applies to that name")
		}
	}
}

func hasNumericHost(target string) bool {
	u, err := url.Parse(target)
	if err != nil {
		return false
	}
	_, err = netip.ParseAddr(u.Hostname())
	return err == nil
}
