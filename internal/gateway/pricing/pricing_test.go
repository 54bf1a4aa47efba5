package pricing

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/money"
)

func TestSumsAreExactAndRoundTripThroughText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var got money.Sum
		want := new(big.Int)
		for range 5 {
			rate, n := rapid.Int64Range(0, int64(MaxRate)).Draw(t, "rate"), rapid.Int64Range(0, 1e12).Draw(t, "tokens")
			got = got.Plus(Rate(rate).Times(n))
			want.Add(want, new(big.Int).Mul(big.NewInt(rate), big.NewInt(n)))
		}
		printed, _ := new(big.Rat).SetString(got.String())
		if printed.Cmp(new(big.Rat).SetFrac(want, big.NewInt(1e12))) != 0 || money.ParseSum(got.String()) != got {
			t.Fatalf("got %v, want %v picodollars", got, want)
		}
	})
	if s := MaxRate.Times(math.MaxInt64).Plus(money.Sum{Micro: 5, Pico: 999_999}).Plus(money.Sum{Pico: 1}); s.Micro != math.MaxInt64 {
		t.Errorf("a sum has overflowed to %v", s)
	}
	if got := money.FormatDollars(500*money.Dollar) + " " + money.FormatDollars(money.Dollar/2) + " " + money.FormatDollars(125); got != "$500 $0.50 $0.000125" {
		t.Error(got)
	}
}

// The model names and prices in this table are fictitious.
const someTable = `{
 "spec": {"input_cost_per_token": 0.0, "output_cost_per_token": 0.0, "max_tokens": "a text"},
 "lark": {"input_cost_per_token": 2e-06, "output_cost_per_token": 0.00001, "cache_read_input_token_cost": 1.9999999999999999e-07,
   "cache_creation_input_token_cost": 2.5e-06, "input_cost_per_token_flex": 1e-06, "output_cost_per_token_flex": 5e-06,
   "input_cost_per_token_above_200k_tokens": 4e-06, "output_cost_per_token_above_200k_tokens": 1.5e-05,
   "input_cost_per_token_above_200k_tokens_priority": 8e-06, "search_context_cost_per_query": {"search_context_size_medium": 0.01}},
 "lark-2031-05-06": {"input_cost_per_token": 3e-06, "output_cost_per_token": 3e-06},
 "ft:lark": {"input_cost_per_token": 9e-06, "output_cost_per_token": 9e-06},
 "north/lark": {"input_cost_per_token": 7e-06, "output_cost_per_token": 7e-06},
 "north/Wren": {"input_cost_per_token": 1e-06, "output_cost_per_token": 1e-06, "output_cost_per_reasoning_token": 4e-06},
 "north/tern": {"input_cost_per_token": 1e-06, "output_cost_per_token": 1e-06},
 "south/tern": {"input_cost_per_token": 2e-06, "output_cost_per_token": 1e-06},
 "steps": {"tiered_pricing": [{"range": [0, 32000.0], "input_cost_per_token": 1e-06, "output_cost_per_token": 2e-06},
   {"range": [32000.0, 64000.0], "input_cost_per_token": 3e-06, "output_cost_per_token": 4e-06}]},
 "vectors": {"mode": "embedding", "input_cost_per_token": 2e-08},
 "speaker": {"mode": "chat", "input_cost_per_token": 2e-06, "output_cost_per_second": 0.01},
 "negative": {"input_cost_per_token": -1, "output_cost_per_token": 1e-06}
}`

func someList(t *testing.T, providers ...string) *List {
	table, err := ReadTable([]byte(someTable))
	if err != nil || !strings.Contains(table.Skipped, `"negative": input_cost_per_token is not`) {
		t.Fatal(table, err)
	}
	return &List{Table: table, Providers: providers, Like: map[string]string{"prod": "north/lark"}}
}

func TestFindReturnsThePriceOrAnErrorNamingTheModel(t *testing.T) {
	for _, c := range []struct{ model, provider, want string }{
		{"LARK", "", "lark"},
		{"models/lark", "", "lark"},
		{"lark-2031-05-06", "", "lark-2031-05-06"},
		{"lark-2032-01-01", "", "lark"},
		{"lark@20320101", "", "lark"},
		{"ft:lark:acme::x1", "", "ft:lark"},
		{"prod", "", "north/lark"},
		{"lark", "north", "north/lark"},
		{"wren", "north", "north/Wren"},
		{"tern", "south", "south/tern"},
		{"tern", "", `"tern" has no price at this provider; the operator can name one of north, south in`},
		{"wren", "south", `"wren" has no price`},
		{"lark-pro", "", `"lark-pro" has no price`},
		{"spec", "", `"spec" has no price`},
		{"speaker", "", `"speaker" has no price`},
		{"negative", "", `"negative" has no price`},
		{"", "", "names no model"},
		{"", "", "in each limit in dollars"},
	} {
		list := someList(t, strings.Fields(c.provider)...)
		p, err := list.Find(c.model)
		if err == nil && p.Name != c.want || err != nil && (!strings.Contains(err.Error(), c.want) || !strings.Contains(c.want, " ")) {
			t.Errorf("%q at %q: got %v, %v; want %s", c.model, c.provider, p, err, c.want)
		}
		list.Default = NewPrice("", nil)
		if err != nil {
			if p, _ := list.Find(c.model); p != list.Default {
				t.Errorf("%q does not have the default price", c.model)
			}
		}
	}
}

func TestEachKindOfTokenHasThePriceOfItsTierAndLength(t *testing.T) {
	const k = 1000
	for _, c := range []struct {
		model  string
		tier   Tier
		tokens Tokens
		want   string
	}{
		{"lark", Standard, Tokens{Input: 100 * k, CachedInput: 100 * k, Output: k}, "input 0.20 cached_input 0.02 output 0.01"},
		{"lark", Standard, Tokens{Input: 100 * k, CachedInput: 100*k + 1, Output: k}, "input 0.40 cached_input 0.0200002 output 0.015"},
		{"lark", Flex, Tokens{Input: k, Reasoning: k}, "input 0.001 output 0.005"},
		{"lark", Priority, Tokens{Input: 300 * k, Output: k}, "input 2.40 output 0.015"},
		{"lark", Standard, Tokens{CacheWrite: k, CacheWriteHour: k, AudioInput: k, Searches: 3}, "cache_write 0.0025 cache_write_hour 0.004 audio_input 0.002 searches 0.03"},
		{"north/wren", Standard, Tokens{CachedInput: k, Output: k, Reasoning: k}, "cached_input 0.001 output 0.001 reasoning 0.004"},
		{"steps", Standard, Tokens{Input: 32 * k, Output: k}, "input 0.032 output 0.002"},
		{"steps", Standard, Tokens{Input: 40 * k, Output: k}, "input 0.12 output 0.004"},
		{"vectors", Standard, Tokens{Input: 3}, "input 0.00000006"},
	} {
		p, err := someList(t).Find(c.model)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		q := p.Quote(&c.tokens, 1, &Mode{Tier: c.tier})
		for kind, cost := range q.Costs {
			if q.Tokens[kind] > 0 {
				got = append(got, fmt.Sprint(Kind(kind), " ", cost))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %s", c.model, got, c.want)
		}
	}
}

func TestOwnRatesForInputAndOutputPriceAModelOfImagesByTokens(t *testing.T) {
	table, err := ReadTable([]byte(`{"painter": {"mode": "image_generation", "output_cost_per_image": 0.04}}`))
	if err != nil {
		t.Fatal(err)
	}
	for want, rates := range map[bool]map[Kind]Rate{true: {Input: 1e6, Output: 2e6}, false: {Input: 1e6}} {
		list := &List{Table: table, Own: map[string]*Price{"painter": NewPrice("painter", rates)}}
		list.MergeOwn()
		if p, err := list.Find("painter"); err != nil || p.ByTokens != want {
			t.Errorf("%v: got %+v, %v", rates, p, err)
		}
	}
}

func TestAnInvalidTableIsRejectedWithTheCause(t *testing.T) {
	for text, want := range map[string]string{
		someTable[:len(someTable)/2]: "cut off",
		someTable[:len(someTable)-1]: "cut off",
		someTable + "{}":             "more after",
		"<!DOCTYPE html>":            "not a JSON object",
		"404: Not Found":             "not a JSON object",
		"{\n\"a\": {},\n\"b\": {,}}": "near line 3",
		`{"a": {"input": 2.5}}`:      "no model in it has a price",
		`{"a": {"input_cost_per_token": 2.5, "output_cost_per_token": 10}}`: "prices are for one token",
	} {
		if _, err := ReadTable([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzNoModelOfATableIsFree(f *testing.F) {
	f.Add([]byte(someTable))
	f.Fuzz(func(t *testing.T, data []byte) {
		table, err := ReadTable(data)
		if err != nil {
			return
		}
		for name, p := range table.prices {
			tokens := Tokens{Input: 1, Output: 1}
			tokens[p.Unit] = 1
			if q := p.Quote(&tokens, 1, &Mode{}); q.Costs.Total().CeilMicro() <= 0 {
				t.Errorf("%q costs %v", name, q.Costs)
			}
		}
	})
}

func TestTheDigestCoversEveryKindOfPrice(t *testing.T) {
	const entry = `{"m": {"mode": "video_generation", "output_cost_per_second": 0.1, "output_cost_per_second_4k": 0.2, "output_cost_per_second_720p": 0.3,
		"input_cost_per_token_turbo": 0.4, "provider_specific_entry": {"fast": 0.5, "us": 0.6}}}`
	digest := func(text string) uint64 {
		table, _ := ReadTable([]byte(text))
		return (&List{Table: table}).Digest()
	}
	want := digest(entry)
	for i := 1; i <= 6; i++ {
		if digest(entry) != want || digest(strings.Replace(entry, fmt.Sprint("0.", i), "0.9", 1)) == want {
			t.Errorf("the digest is unstable, or ignores price %d", i)
		}
	}
}
