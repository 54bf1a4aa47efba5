package config

import (
	"regexp"
	"slices"
	"strings"
)

// This file has the fixes for fields that are named or shaped as in other rate limiters. Without them, the
// decoder would suggest the most similar name, which often loads and means something else.

// section is a part of the file that has such fixes.
type section uint8

const (
	otherSection section = iota
	limitSection
	perSection
	matchSection
	ruleSection
)

var listIndex = regexp.MustCompile(`\[\d+\]`)

func sectionAt(path string) section {
	switch path = listIndex.ReplaceAllString(path, ""); path {
	case "key_limits":
		return limitSection
	case "key_limits.per":
		return perSection
	case "key_limits.match", "key_limits.match.except", "key_limits.classes.match", "listeners.rules.match":
		return matchSection
	case "listeners.rules":
		return ruleSection
	}
	return otherSection
}

// foreignField returns the fix for an unknown field below path, or "".
func foreignField(path, key string) (fix string) {
	const (
		amountFix  = "write the amount and its period together, such as limit: 100/15min"
		networkFix = "to exempt networks from a key limit, write match: {except_network: [192.0.2.0/24]}"
		exceptFix  = "to leave requests out of a key limit, write match: {except: {path: /health}}"
	)
	name := strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(key))
	for _, f := range []struct {
		in         section
		names, fix string
	}{
		{limitSection, "rate max average points requests second minute hour day month windowms period duration interval unit", amountFix},
		{limitSection, "key by limitby keygenerator sourcecriterion zone", "write per: {client: true} or per: {header: X-Api-Key}"},
		{limitSection, "path paths route routes method methods host", "write it in the match, such as match: {method: [POST], path: /login}"},
		{limitSection, "whitelist allowlist exempt excludedips", networkFix},
		{limitSection, "skip exclude except", exceptFix},
		{limitSection, "nodelay", "remove it; a request waits only if its listener has wait"},
		{limitSection, "delay wait", "set wait in the listener, such as wait: 2s"},
		{limitSection, "dryrun shadowmode", "write shadow: true"},
		{limitSection, "skipsuccessfulrequests skipfailedrequests", "list the statuses that count, such as count_status: [401, 403]"},
		{limitSection, "blockduration bantime", "write how long a key stays refused, such as ban: 15m"},
		{perSection, "ip ipaddress address addr remoteaddr remoteaddress clientip sourceip", "write {client: true}"},
		{perSection, "post body form json jwt claim user username", "a listener reads no bodies or tokens; let your own code state the key, through limit_api"},
		{perSection, "segment pathsegment pathparam pathprefix pathregex regex", partOfPathFix},
		{matchSection, "prefix pathprefix startswith location url uri route", "write a pattern such as path: /api/*"},
		{matchSection, "regex regexp pathregex pathregexp", "there are no regular expressions; write a pattern such as path: /users/*"},
		{matchSection, "ip ips clientip source sourcerange cidr", "write network: [192.0.2.0/24]"},
		{matchSection, "not exclude unless", exceptFix},
		{ruleSection, "limit rate burst per", "a rule only chooses a budget; write an entry of key_limits with this match, or a budget with this limit"},
		{ruleSection, "deny block", "write a key limit with this match, per: {client: true} and limit: blocked"},
	} {
		if slices.Contains(strings.Fields(f.names), name) && sectionAt(path) == f.in {
			return f.fix
		}
	}
	return ""
}

const partOfPathFix = "a part of a path cannot be a key, and path: true gives each whole path its own count; " +
	"let clients send that part as a parameter or header, and write per: {query: token}, or let your own code state the key, through limit_api"

// misshapenSource returns the fix for a source of a key that takes only true, but was given a pattern or a name.
func misshapenSource(source string) (fix string) {
	switch source {
	case "path":
		return partOfPathFix
	case "host":
		return `a part of a host cannot be a key; write true for a count for each host, and choose the hosts with match: {host: "*.example.com"}`
	case "client":
		return "write true; for a count for each network, add ipv4_prefix: 24, and to choose the clients, write match: {network: [192.0.2.0/24]}"
	case "tenant":
		return "write true for the tenant that the listener identifies, or name the header, as in per: {header: X-Tenant}"
	}
	return ""
}

// misshapen returns the fix for a field that should be a list, a set of fields, a single value or a boolean, or "".
func misshapen(path string) (fix string) {
	switch sectionAt(path) {
	case perSection:
		return perFix
	case matchSection:
		return "write conditions, such as {path: /api/*}"
	default:
	}
	for at := strings.LastIndexByte(path, '.'); at > 0; at = strings.LastIndexByte(path[:at], '.') {
		switch sectionAt(path[:at]) {
		case matchSection:
			return misshapenCondition(path[at+1:], strings.HasPrefix(path, "listeners["))
		case perSection:
			return misshapenSource(path[at+1:])
		default:
		}
	}
	return ""
}

func misshapenCondition(condition string, inRule bool) (fix string) {
	several := "write one pattern; for several, write a list of matches, such as "
	if inRule {
		several = "write one pattern; for several, write a rule for each of "
	}
	switch field, _, hasEntry := strings.Cut(condition, "."); {
	case field == "method":
		return "write a list, such as [POST] or [GET, HEAD]"
	case field == "path":
		return several + "[{path: /a}, {path: /b}]"
	case field == "host", field == "model":
		return several + "[{" + field + ": a}, {" + field + ": b}]"
	case !slices.Contains([]string{"header", "cookie", "query", "descriptor"}, field):
		return ""
	case hasEntry:
		return several + "[{" + field + ": {NAME: a}}, {" + field + ": {NAME: b}}]"
	}
	return `write {NAME: PATTERN}, where the pattern "*" matches any value`
}
