package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestEachReadingOfAnAmbiguousAmountLimitsWhatItSays(t *testing.T) {
	const (
		twoReadings = `decimal point; write (\S+) to confirm that, or (\S+)`
		web         = siteListener + "budget: api"
	)
	each := func(limit string) string { return keyLimits("{name: k, per: {client: true}, limit: " + limit + "}") }
	hundred := func(passes int) []visit { return []visit{{send: 100, request: "GET /", passes: passes}} }
	follow(t, []followed{
		{"a decimal point", "budgets: [{name: api, limit: <<1.500/s|${1}>>}]" + web, twoReadings, []visit{{send: 100, request: "GET /", every: 10 * soon, passes: 15, atMost: 23}}},
		{"a separator", "budgets: [{name: api, limit: <<1.500/s|${2}>>}]" + web, twoReadings, hundred(100)},
		{"a decimal point for a key", each("<<2.000/hour|${1}>>"), twoReadings, hundred(2)},
		{"a separator for a key", each("<<2.000/hour|${2}>>"), twoReadings, hundred(100)},
		{"billions", "budgets: [{name: api, limit: <<1B/min|${1}>>}]" + web, `billion requests write (\S+),`, hundred(100)},
		{"a minute", "budgets: [{name: api, limit: <<0.6k/m|${1}>>}]" + web, `write (\S+) to confirm`, []visit{{send: 200, request: "GET /", every: 5 * soon, passes: 100, atMost: 131}}},
		{"a minute for a key", each("<<0.02k/m|${1}>>"), `write (\S+) to confirm`, twiceInTwoMinutes(20)},
		{"a month for a key", each("<<0.02k/m|${1}>>"), `or (\S+/month)`, twiceInTwoMinutes(0)},
		{"a month", "budgets: [{name: api, limit: <<0.02k/m|1000/s, ${1}>>}]" + web, `or write a rate.*beside it (allowances: \S+)`, twiceInTwoMinutes(0)},
		{
			"a month for each tenant", "budgets: [{name: api, limit: 1000/s<<, tenants: {each: 0.02k/m per node}|>>}]\n<<|key_limits: [{name: k, ${1}}]>>" + web + "\n    tenant: {client: true}",
			`replace tenants.each by a key limit with (per: .*)`, append(twiceInTwoMinutes(0), visit{send: 1, request: "GET /", from: otherGuest, passes: 1}),
		},
	})
}

// twiceInTwoMinutes uses up an amount of 20, and expects that again requests pass in the next minute.
func twiceInTwoMinutes(again int) []visit {
	return []visit{
		{send: 40, request: "GET /", every: soon, passes: 20},
		{send: 1, request: "GET /", every: 61 * time.Second},
		{send: 40, request: "GET /", every: soon, passes: again},
	}
}

// withDollars returns a file in which each client may spend the given amount.
func withDollars(prices, amount string) string {
	return "prices: " + prices + "\nbudgets: [{name: tokens, limit: 1G tokens/s}, {name: api, limit: 1000/s}]\n" +
		keyLimits("{name: k, per: {client: true}, limit: "+amount+"}") + "budget: api\n    charges: [{budget: tokens, measure: llm-tokens}]"
}

// dollarCalls cost a dollar each if a million tokens of output cost 10.
func dollarCalls(path string, passes int) visit {
	return visit{send: 8, request: "POST " + path + "/chat/completions?tokens=100001", every: time.Second, passes: passes}
}

func TestTheFixesForImplausibleMoneyLimitTheRightDollars(t *testing.T) {
	const right = "{models: {m: {input: 2.50, output: 10}}}"
	table := func(input, output string) string {
		return fileOf(t, fmt.Sprintf(`{"m": {"input_cost_per_token": %s, "output_cost_per_token": %s}}`, input, output))
	}
	price := func(fields string) string { return withDollars("{models: {m: {"+fields+"}}}", "3USD/day") }
	three, all := []visit{dollarCalls("/v1", 3)}, []visit{dollarCalls("/v1", 8)}
	nextMinute := func(passes int) []visit {
		return []visit{three[0], {send: 1, request: "POST /v1/chat/completions", every: time.Minute}, dollarCalls("/v1", passes)}
	}
	follow(t, []followed{
		{"for one token", price("<<input: 0.000002, output: 0.00001|input: 2, output: 10>>"), "price of one token, but is read as that of a million", three},
		{"for a thousand tokens", price("<<input: 0.0025, output: 0.01|input: 2.50, output: 10>>"), "a thousand tokens, but is read as those of a million", three},
		{"too high", price("<<input: 2500, output: 10000|input: ${1}, output: 10>>"), `for a million tokens, such as (\S+)`, three},
		{"swapped", price("<<input: 10, output: 2.50|input: 2.50, output: 10>>"), "not swapped", three},
		{"cached input", price("input: 2.50, cached_input: <<125|1.25>>, output: 10"), "all prices are dollars for a million tokens", three},
		{"a point in a price", price("input: 1, output: <<$10.000|${1}>>"), `write (\S+) to confirm`, three},
		{
			"unlike the table", withDollars("{file: "+table("2.5e-6", "1e-5")+", models: {m: {<<input: 250, output: 1000|input: ${1}, output: 10>>}}}", "3USD/day"),
			`from the (\S+) in prices.file; write the dollars for a million tokens`, three,
		},
		{"a table for a million tokens", withDollars("{file: <<"+table("0.25", "1")+"|"+table("2.5e-06", "1e-05")+">>}", "3USD/day"), "the dollars for one token, such as 2.5e-06", three},
		{"a minute", withDollars(right, "<<3USD/m|${1}>>"), `write (\S+) to confirm`, nextMinute(3)},
		{"some minutes", withDollars(right, "<<3USD/3m|${1}>>"), `write (\S+) to confirm`, nextMinute(0)},
		{"a month", withDollars(right, "<<3USD/m|${1}>>"), `or (\S+/month)`, nextMinute(0)},
		{"a second", withDollars(right, "<<50USD/s|${1}>>"), `such as (\S+/month)`, []visit{{send: 60, request: three[0].request, every: time.Second, passes: 50}}},
		{"a point in an amount", withDollars(right, "<<$3.000|$$${1}>>/day"), `write (\S+) to confirm`, three},
		{"millions", withDollars(right, "<<$5M|$$5000k>>/month"), "write it with k or in digits", all},
		{"less than a cent", withDollars(right, "<<0.000003|3>>USD/day"), "a limit is in dollars", three},
	})
}

func TestAURLThatChoosesTheModelChargesItsPrice(t *testing.T) {
	// Every call names the free model m in its body.
	file := withDollars("{models: {m: {input: 0, output: 0}, large: {input: 2.50, output: 10}}}", "3USD/day")
	for _, path := range []string{"/openai/deployments/large", "/model/large"} {
		withSite(t, strings.Replace(file, "127.0.0.1:9000", "127.0.0.1:9000"+path, 1), func(s site) { s.judge(dollarCalls("", 3)) })
	}
}

func TestTheFixForADeploymentWithoutAPriceLimitsItsDollars(t *testing.T) {
	file := withDollars("{models: {m: {input: 0, output: 0}, large: {input: 2.50, output: 10}<<|, ${1}large}>>}}", "3USD/day")
	follow(t, []followed{{
		"Azure", strings.Replace(file, "127.0.0.1:9000", "127.0.0.1:9000/openai/deployments/prod", 1), `add (prod: \{like: )MODEL`, []visit{dollarCalls("", 3)},
	}})
}

func TestWorkOfUnknownPricePassesOnceItsPathIsLeftOutOfTheLimit(t *testing.T) {
	const prices = "{models: {m: {input: 2.50, output: 10}}}"
	training := func(passes int) visit { return visit{send: 1, request: "POST /v1/fine_tuning/jobs", passes: passes} }
	withSite(t, withDollars(prices, "3USD/day"), func(s site) { s.judge(training(0)) })
	withSite(t, withDollars(prices, "3USD/day, match: {except: {path: /v1/fine_tuning/jobs}}"), func(s site) { s.judge(training(1), dollarCalls("/v1", 3)) })
	withSite(t, withDollars(prices, "3USD/day, keys: {198.51.100.1: unlimited}"), func(s site) { s.judge(training(1)) })
}

func TestTheFixesForModelCallsThatCostNothingLimitTheirDollars(t *testing.T) {
	const charges = "charges: [{budget: tokens, measure: llm-tokens}]"
	file := withDollars("{models: {m: {input: 2.50, output: 10}}}", "3USD/day")
	withRules := func(rules string) string { return strings.Replace(file, charges, rules, 1) }
	const paste = `measures no tokens(?s:.*)(charges: \[.*?\])`
	visits := []visit{dollarCalls("/v1", 3)}
	follow(t, []followed{
		{"the other models", withRules("rules: [{match: {model: large}, budget: api, " + charges + "}]\n    <<|${1}>>"), paste, visits},
		{"a rule for a model", withRules("on_unknown: deny\n    rules: [{match: {model: large}, " + charges + "}, {match: {model: m}, budget: api<<|, ${1}>>}]"), paste, visits},
		{"checks", file + "\n    <<check: {enabled: true}|>>", "remove check and quota", visits},
	})
}

func TestTheFixesForAnEntryThatNoRequestHasGiveItsKeyTheAmount(t *testing.T) {
	entry := func(per, keys string) string {
		return keyLimits("{name: k, per: " + per + ", limit: 3/hour, keys: {" + keys + "}}")
	}
	five := func(request, other string) []visit {
		return []visit{{send: 10, request: request, passes: 5}, {send: 10, request: other, from: otherGuest, passes: 3}}
	}
	const header, alone = "{header: X-Key}", "write the value alone"
	vip := five("GET /|X-Key: vip", "GET /|X-Key: other")
	team := "auth: {key_file: " + fileOf(t, twoTeams) + "}"
	search := five("GET /|"+asSearch, "GET /|X-Tenant: search|"+asSupport)
	follow(t, []followed{
		{"the header's name", entry(header, `"<<X-Key: |>>vip": 5/hour`), alone, vip},
		{"a scheme", entry(header, `"<<Bearer |>>vip": 5/hour`), alone, vip},
		{"quotes", entry(header, `"<<'vip'|vip>>": 5/hour`), alone, vip},
		{"an invisible character", entry(header, `"v<<\u200b|>>ip": 5/hour`), "type it again", vip},
		{"two keys", entry(header, `"vip<<,gold|>>": 5/hour`), "name one key", vip},
		{"three words", entry("{header: Authorization}", `"<<Bearer token |>>vip": 5/hour`), "write the token alone", five("GET /|Authorization: Bearer vip", "GET /|Authorization: Bearer other")},
		{"a query", entry("{path: true}", `"/a<<?b=1|>>": 5/hour`), "write the path alone", five("GET /a?b=#", "GET /c")},
		{"a misspelled team", entry("{tenant: true}", "<<serach|${1}>>: 5/hour") + team, `did you mean (\w+)`, search},
		{"a team's key", entry("{tenant: true}", "<<sk-team-0123456789abcdef|${1}>>: 5/hour") + team, `the whole team, write (\w+)`, search},
		{
			"an address in another spelling", entry("{tenant: true}", `"<<2001:db8::1|${1}>>": 5/hour`) + "tenant: {client: true}", `fix: write (\S+)`,
			[]visit{{send: 10, request: "GET /", from: "2001:db8::#", passes: 5}, {send: 10, request: "GET /", passes: 3}},
		},
		{
			"a host that is listed twice", entry("{header: Host}", "<<A.example: 9/hour, |>>a.example: 5/hour"), "the same host.*keep one of the two",
			[]visit{{send: 10, request: "GET /|Host: A.example", passes: 5}, {send: 10, request: "GET /|Host: a.example"}},
		},
	})
}

func TestAMatchInPlaceOfAStarInAPlanGivesItsAmount(t *testing.T) {
	const limit = "{name: k, per: {client: true}, limit: 3/hour, "
	follow(t, []followed{{
		"a higher amount", keyLimits(limit + "<<plans: {header: X-Plan, limits: {'pro-*': 5/hour}}}|match: {except: {header: {X-Plan: 'pro-*'}}}}, {name: pro, per: {client: true}, limit: 5/hour, match: {header: {X-Plan: 'pro-*'}}}>>"),
		"use match for a pattern", []visit{{send: 10, request: "GET /|X-Plan: pro-#", passes: 5}, {send: 10, request: "GET /|X-Plan: free-#", from: otherGuest, passes: 3}},
	}})
}
