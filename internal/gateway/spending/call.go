package spending

import (
	"cmp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// defaultOutput is the number of output tokens for which money is reserved if a call sets no limit.
const defaultOutput = 1024

// Call describes a completed call to a model.
type Call struct {
	// Team is the caller's name in the key file. If it is empty, Tenant identifies the caller.
	Team, Tenant    string
	TenantDisplayed bool // Tenant is a result of [Store.DisplayName]

	Model string         // used only if Price is nil or is the default price
	Price *pricing.Price // nil if the call has no price
	pricing.Mode
	Tokens pricing.Tokens
	// Calls is the number of calls whose usage is summed in Tokens. 0 means 1.
	Calls int64
	// Estimated is set if the counts are estimates, except for the kinds in Stated.
	Estimated bool
	Stated    pricing.KindSet
	// Unpriced names what the call used that Tokens does not cover, as in tool:x_search.
	Unpriced []string

	delegate *Call // the usage of a second model, which goes on that model's line
}

// CallOf returns what to bill for a request and the usage in its response. price is the result of
// [PriceOf], and is nil, like list, if no prices are configured. The caller sets Team and Tenant.
func CallOf(list *pricing.List, price *pricing.Price, req *llm.Request, u *llm.Usage) Call {
	if price != nil {
		price = list.Served(price, u.Model)
	}
	c := Call{Model: cmp.Or(req.Model, u.Model), Price: price, Mode: modeOf(req, u), Tokens: tokensOf(u), Estimated: u.Estimated}
	switch {
	case c.Empty() && !u.Estimated && u.Seconds+u.Images+u.Queries+u.Pages == 0: // the provider did no work
		return c
	case req.Trains && u.Estimated:
		return Call{Model: c.Model, Unpriced: []string{"usage:training"}}
	}
	c.Stated = ^pricing.OutputKinds
	if !u.CacheStated() {
		c.Stated &^= pricing.PromptKinds
	}
	if price != nil && !price.Free() {
		c.Unpriced = strings.Fields(u.Unknown)
		c.assumeWritten(req, u)
		c.dropUnconfirmedDiscounts(u)
		c.addDelegate(list, &u.Delegate)
		c.addUnits(req, u)
		c.addFees(req, u)
	}
	return c
}

// Estimate returns the microdollars to reserve when a request arrives: for all that the request
// determines, and for its output tokens. Both follow the request's forecast.
func Estimate(price *pricing.Price, req *llm.Request) (forPrompt, forOutput int64) {
	inference := *req
	inference.Trains = false // limits in dollars refuse such a call, but one in shadow mode counts it
	var t llm.Tally
	t.Raise(max(req.Prompt, 1), req.Output(heldOutput(req)))
	t.AssumeCached(req)
	u := t.Usage
	u.Estimated = true
	// Assume that the provider grants the mode.
	u.Tier = req.Tier
	u.Speed = req.Speed
	u.Geo = req.Geo
	c := CallOf(nil, price, &inference, &u)
	q := c.quote()
	return q.Costs.Of(^pricing.OutputKinds).CeilMicro(), q.Costs.Of(pricing.OutputKinds).CeilMicro()
}

// heldOutput returns the output for which money is reserved. That is the call's own limit, because one
// short answer says little about the hundred parallel calls that may follow it.
//
// A coding agent allows a hundred times its usual output in every turn. So a turn of a cached
// conversation reserves only that usual output, but at least 1/heldParts of its limit. Like the
// cached prompt, it can then cost about ten times its estimate at most.
func heldOutput(req *llm.Request) int64 {
	const heldParts = 10
	most := cmp.Or(req.MaxOutput, defaultOutput)
	if f := &req.Forecast; f.Cached > req.Prompt/2 && f.Output > 0 {
		return max(f.Output, most/heldParts)
	}
	return most
}

// modeOf prefers the response, because a provider may serve a call in a cheaper mode than was
// requested, or in a dearer one that is the account's default.
func modeOf(req *llm.Request, u *llm.Usage) pricing.Mode {
	return pricing.Mode{
		Tier: pricing.TierOf(cmp.Or(u.Tier, req.Tier)), Speed: cmp.Or(u.Speed, req.Speed), Geo: cmp.Or(u.Geo, req.Geo), Region: req.Region,
		SearchSize: cmp.Or(u.SearchSize, req.SearchSize), Resolution: cmp.Or(resolutionOf(u.Size), req.Media.Resolution, resolutionOf(req.Media.Size)),
	}
}

// assumeWritten applies the forecast of the writes to the cache, if the response has not stated its
// input and the model has a price for them.
func (c *Call) assumeWritten(req *llm.Request, u *llm.Usage) {
	if !u.Estimated || u.InputStated || !c.Price.Charges(pricing.CacheWrite) {
		return
	}
	longKind := pricing.CacheWrite12Hours
	if req.SparesCacheReads() {
		longKind = pricing.CacheWriteHour
	}
	written := min(req.Forecast.Written, c.Tokens[pricing.Input])
	long := min(req.Forecast.WrittenLong, written)
	c.Tokens[pricing.Input] -= written
	c.Tokens[pricing.CacheWrite] += written - long
	c.Tokens[longKind] += long
}

// dropUnconfirmedDiscounts removes the options that lower the price, but that only the request has.
// Many servers ignore fields that they do not support, so a caller could otherwise choose its price.
func (c *Call) dropUnconfirmedDiscounts(u *llm.Usage) {
	isDiscount := func(option pricing.Mode) bool {
		if option == (pricing.Mode{}) {
			return false
		}
		with, without := c.Price.Quote(&c.Tokens, 1, &option), c.Price.Quote(&c.Tokens, 1, &pricing.Mode{})
		a, b := with.Costs.Total(), without.Costs.Total()
		return a.Micro < b.Micro || a.Micro == b.Micro && a.Pico < b.Pico
	}
	requested := c.Mode
	if u.Tier == "" && c.Tier != pricing.Batch && isDiscount(pricing.Mode{Tier: c.Tier}) { // a caller cannot ask for Batch
		c.Tier = pricing.Standard
	}
	if u.Speed == "" && isDiscount(pricing.Mode{Speed: c.Speed}) {
		c.Speed = ""
	}
	if u.Geo == "" && isDiscount(pricing.Mode{Geo: c.Geo}) {
		c.Geo = ""
	}
	if c.Mode != requested {
		c.Estimated, c.Stated = true, c.Stated&^(pricing.PromptKinds|pricing.OutputKinds)
	}
}

func tokensOf(u *llm.Usage) pricing.Tokens {
	t := pricing.Tokens{
		pricing.Input: max(u.Input-u.FreeInput, 0), pricing.CachedInput: u.CachedInput, pricing.CacheWrite: u.CacheWrite, pricing.CacheWriteHour: u.CacheWriteHour,
		pricing.AudioInput: u.AudioInput, pricing.Output: u.Output, pricing.AudioOutput: u.AudioOutput, pricing.ImageOutput: u.ImageOutput,
		pricing.Searches: u.Searches, pricing.MapSearches: u.MapSearches, pricing.FileSearches: u.FileSearches, pricing.Citations: u.Citations,
	}
	parts := pricing.Tokens{
		pricing.Reasoning: u.Reasoning, pricing.ImageInput: u.ImageInput, pricing.VideoInput: u.VideoInput, pricing.VideoOutput: u.VideoOutput,
		pricing.CachedAudio: u.CachedAudio, pricing.CachedImage: u.CachedImage, pricing.CacheWrite12Hours: u.CacheWrite12Hours,
	}
	for k := range pricing.Kinds {
		if parts[k] > 0 {
			t[k] = min(parts[k], t[k.General()])
			t[k.General()] -= t[k]
		}
	}
	return t
}

func (c *Call) addDelegate(list *pricing.List, d *llm.Delegate) {
	if *d == (llm.Delegate{}) {
		return
	}
	other := &Call{Model: d.Model, Price: list.Lookup(d.Model), Mode: pricing.Mode{Geo: c.Geo, Region: c.Region}, Tokens: pricing.Tokens{
		pricing.Input: d.Input, pricing.ImageInput: d.ImageInput, pricing.CachedInput: d.CachedInput, pricing.CachedImage: d.CachedImage,
		pricing.CacheWrite: d.CacheWrite, pricing.CacheWriteHour: d.CacheWriteHour, pricing.Output: d.Output, pricing.ImageOutput: d.ImageOutput,
	}}
	if c.Tier == pricing.Batch {
		other.Tier = c.Tier
	}
	if other.Price == nil || !other.Price.ByTokens {
		other.Price = c.Price
		other.Estimated = true
		other.Unpriced = []string{"model:" + cmp.Or(d.Model, "unnamed")}
	}
	c.delegate = other
	if d.Included {
		for k, n := range other.Tokens {
			c.Tokens[k] = max(c.Tokens[k]-n, 0)
		}
	}
}

// addFees adds what providers charge for each request or tool, on top of the tokens. Gemini's
// searches count once for each prompt, unless the model's entry bills them per query.
func (c *Call) addFees(req *llm.Request, u *llm.Usage) {
	t := &c.Tokens
	if c.Price.Charges(pricing.Requests) {
		t[pricing.Requests] = 1
	}
	if alwaysSearches(c.Price, req) {
		t[pricing.Searches] = max(t[pricing.Searches], 1)
	}
	if unit := c.Price.SearchUnit; unit == "per_prompt" || unit == "" && u.Grounded {
		t[pricing.Searches], t[pricing.MapSearches] = min(t[pricing.Searches], 1), min(t[pricing.MapSearches], 1)
	}
	if u.CodeSessions > 0 { // an earlier call may already have paid for the session
		c.guess(pricing.CodeSessions, u.CodeSessions)
	}
}

// guess sets a count that neither the request nor the response states.
func (c *Call) guess(k pricing.Kind, n int64) {
	if !c.Estimated {
		c.Estimated, c.Stated = true, ^pricing.KindSet(0)
	}
	c.Tokens[k], c.Stated = n, c.Stated&^(1<<k)
}

// Empty reports whether there is nothing to put on the bill.
func (c *Call) Empty() bool {
	return c.Tokens == pricing.Tokens{} && len(c.Unpriced) == 0 && c.delegate == nil
}

// Cost returns the price of the call.
func (c *Call) Cost() (sum money.Sum) {
	for ; c != nil; c = c.delegate {
		q := c.quote()
		sum = sum.Plus(q.Costs.Total())
	}
	return sum
}

func (c *Call) quote() pricing.Quote { return c.Price.Quote(&c.Tokens, max(c.Calls, 1), &c.Mode) }

// entry is a line that is yet to be added to a bill. Its Team is empty if the caller is a tenant.
type entry struct {
	Line
	tenant    string
	displayed bool
	listed    bool // the model has its own price
}

// entryOf prices part, which is c itself or its delegate.
func (c *Call) entryOf(part *Call) entry {
	q, calls := part.quote(), max(part.Calls, 1)
	e := entry{tenant: c.Tenant, displayed: c.TenantDisplayed, Line: Line{Key: Key{c.Team, cmp.Or(part.Model, None)}, Calls: calls, Tokens: q.Tokens, Costs: q.Costs}}
	if part.Estimated {
		e.Estimated = calls
		q.Inferred = q.Inferred | ^part.Stated
	}
	e.EstimatedCost = q.Costs.Of(q.Inferred)
	for _, reason := range slices.Concat(part.Unpriced, q.Unpriced) {
		e.Reasons.add(noteText(reason), calls)
	}
	if part.Price == nil {
		e.Unpriced = calls
		if len(e.Reasons) == 0 {
			e.Reasons.add(NoPrices, calls)
		}
		return e
	}
	for _, field := range part.Price.Ignored {
		e.Ignored.add(noteText(field), calls)
	}
	if e.listed = part.Price.Name != ""; e.listed {
		e.Model = part.Price.Name
	}
	return e
}
