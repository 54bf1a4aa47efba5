package llm

import (
	"cmp"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Tally holds the token counts of a response.
type Tally struct {
	// Input and Output count against a token rate limit. Input excludes cache reads for the
	// providers that exclude them: Anthropic, Bedrock and Groq.
	Input, Output int64
	Usage         Usage
}

// add adds more to t. It saturates, so that a long-lived session cannot overflow the sums.
func (t *Tally) add(more *Tally) {
	for i, n := range more.amounts() {
		sum := t.amounts()[i]
		*sum = min(*sum+*n, jsonscan.AmountMax)
	}
}

func (t *Tally) amounts() [18]*int64 {
	u := &t.Usage
	return [...]*int64{
		&t.Input, &t.Output, &u.Input, &u.CachedInput, &u.CacheWrite, &u.CacheWriteHour, &u.AudioInput,
		&u.Output, &u.AudioOutput, &u.ImageOutput, &u.Reasoning, &u.Searches,
		&u.ImageInput, &u.VideoInput, &u.CachedAudio, &u.CachedImage, &u.CacheWrite12Hours, &u.VideoOutput,
	}
}

// Raise increases the tally to at least the given estimates. The increase counts as plain input and
// output tokens.
func (t *Tally) Raise(input, output int64) {
	input, output = max(input-t.Input, 0), max(output-t.Output, 0)
	t.Input, t.Usage.Input = t.Input+input, t.Usage.Input+input
	t.Output, t.Usage.Output = t.Output+output, t.Usage.Output+output
}

// AssumeCached applies a request's forecast to an estimate whose cached input the response has not stated.
func (t *Tally) AssumeCached(req *Request) {
	t.Usage.CachePending = t.Usage.CachePending && !req.Forecast.CachedEarly
	if t.Usage.CacheStated() {
		return
	}
	cached := min(req.Forecast.Cached, t.Usage.Input)
	t.Usage.Input, t.Usage.CachedInput = t.Usage.Input-cached, t.Usage.CachedInput+cached
	if req.SparesCacheReads() {
		t.Input -= cached
	}
}

// reportedInTurn returns the usage that the provider has reported for the current model response
// (one turn of a WebSocket session).
func (a *ResponseReader) reportedInTurn() Tally {
	v := a.values
	for step, k := range [...]kind{input, readExtra, writeExtra, writeHour, output} {
		v[k] = max(v[k], v[stepInput+kind(step)])
	}
	v[input], v[output] = max(v[input], v[billedInput]), max(v[output], v[billedOutput])
	if a.embeds && v[input] == 0 {
		v[input] = v[total]
	}
	if extra := v[readExtra] + v[writeExtra]; v[total] == v[input]+v[output] && extra <= v[input] {
		// Gateways that translate Anthropic's responses to OpenAI's API report cache tokens under
		// both naming schemes, and include them in the input.
		v[readPart], v[writePart] = max(v[readPart], v[readExtra]), max(v[writePart], v[writeExtra])
		v[readExtra], v[writeExtra] = 0, 0
	}
	t := Tally{Input: v[input] + v[toolInput] + v[writeExtra], Output: v[output] + v[reasoningExtra]}
	rest := v[total] - t.Input - v[readExtra]
	if t.Input > 0 || t.Output == 0 {
		t.Output = max(t.Output, rest) // some servers include reasoning tokens only in the total
	} else {
		t.Input = max(rest-t.Output, 0)
		v[input] = t.Input
	}
	t.Usage = split(&v, t.Output)
	// The response reported only a total and has no text, as when a request just fills a cache.
	// Count the total as input.
	if t.Input+v[output]+v[reasoningExtra] == 0 && !a.HasText() {
		t.Usage = Usage{Input: t.Output}
	}
	if a.groq {
		t.Input -= t.Usage.CachedInput - v[readExtra]
	}
	return t
}

// split divides the reported counts into disjoint kinds. Each subcount is capped by the count that
// includes it.
func split(v *[counts]int64, generated int64) (u Usage) {
	if v[billedInput]+v[billedOutput] > 0 {
		return Usage{Input: v[billedInput], Output: v[billedOutput]}
	}
	take := func(from *int64, part int64) int64 {
		part = min(max(part, 0), *from)
		*from -= part
		return part
	}
	u.Input, u.Output = v[input], generated
	u.CachedInput = take(&u.Input, v[readPart]) + v[readExtra]
	u.CacheWrite = take(&u.Input, v[writePart]) + v[writeExtra]
	u.CacheWriteHour = take(&u.CacheWrite, v[writeHour])
	u.AudioInput = take(&u.Input, v[audioInput]-v[audioRead])
	u.Input += v[toolInput]
	u.AudioOutput, u.ImageOutput = take(&u.Output, v[audioOutput]), take(&u.Output, v[imageOutput])
	u.Reasoning, u.Searches = min(max(v[reasoning], generated-v[output]), u.Output), v[searches]
	if v[output] == 0 {
		u.Reasoning = min(max(v[reasoning], v[reasoningExtra]), u.Output)
	}
	fresh, cached := u.Input, u.CachedInput
	u.ImageInput, u.VideoInput = take(&fresh, v[imageInput]-v[imageRead]), take(&fresh, v[videoInput]-v[videoRead])
	u.CachedAudio, u.CachedImage = take(&cached, v[audioRead]), take(&cached, v[imageRead])
	u.CacheWrite12Hours, u.VideoOutput = min(v[write12Hours], u.CacheWrite), min(v[videoOutput], u.Output-u.Reasoning)
	return u
}

// Reported returns the usage that the response has reported so far.
func (a *ResponseReader) Reported() Tally { return a.withPastTurns(a.reportedInTurn()) }

// Estimate returns the reported usage, plus an estimate for the text that arrived after the last
// usage report. prompt is the estimated input, which is used if the response has not reported its
// input.
func (a *ResponseReader) Estimate(prompt int64) Tally {
	t, out := a.reportedInTurn(), a.tokensIn(a.fresh)
	if a.session && a.inTurn() {
		prompt = max(prompt, a.lastInput) // each turn is billed for the entire conversation so far
	}
	if a.hasInput() && !a.partial() {
		prompt = 0
		t.Usage.InputStated = true
		t.Usage.CachePending = a.revises && !a.finished && a.values[readPart] == 0
	} else if a.values[output] == 0 && t.Output > 0 { // only a total was reported, and it includes the prompt
		prompt = min(prompt, t.Output)
		t.Output, t.Usage.Output = t.Output-prompt, max(t.Usage.Output-prompt, 0)
		t.Usage.Reasoning = min(t.Usage.Reasoning, t.Usage.Output)
	}
	out += t.Output
	if a.partial() {
		out = max(out, a.tokensIn(a.all))
	}
	t.Raise(prompt, out)
	t.Usage.Searches = cmp.Or(t.Usage.Searches, a.extras.searchResults)
	return a.withPastTurns(t)
}

// withPastTurns adds the usage of a session's earlier turns to t, and all that is not counted by turn.
func (a *ResponseReader) withPastTurns(t Tally) Tally {
	if a.session {
		t.add(&a.past)
	}
	t.Usage.Model, t.Usage.Tier = a.model, a.tier
	t.Usage.CachedEarly = a.cachedEarly
	a.extras.addTo(&t.Usage, a.values[toolInput])
	return t
}

// Tier returns the service tier in lower case.
func (a *ResponseReader) Tier() string { return a.tier }

func (a *ResponseReader) tokensIn(t text) int64 {
	return max(t.pieces, min((t.weight+a.perToken-1)/a.perToken, jsonscan.AmountMax))
}

// partial reports whether the reported usage covers only one of several choices, as with llama.cpp.
// Without this check, a client could get a hundred completions for the price of one.
func (a *ResponseReader) partial() bool {
	return a.several && a.oneChoice > 0 && a.values[output] <= a.oneChoice
}

func (a *ResponseReader) hasInput() bool {
	v := &a.values
	if a.omitsZero || v[input]+v[toolInput]+v[readExtra]+v[writeExtra]+v[billedInput]+v[stepInput] > 0 {
		return true
	}
	// The input follows from the total if the output is stated too, or if there is none, as with embeddings.
	return v[total] > 0 && (a.embeds || v[output] > 0)
}

func (a *ResponseReader) inTurn() bool { return a.begun || a.all.pieces > 0 || a.seenIn > 0 }

// Reports returns whether the response has reported its complete input count, its complete output
// count, and their sum.
func (a *ResponseReader) Reports() (input, output, sum bool) {
	if a.session {
		all := a.past.Input+a.past.Output > 0 && !a.inTurn()
		return all, all, all
	}
	if a.seenIn == 0 || a.partial() {
		return false, false, false
	}
	input, output = a.hasInput(), !a.stale && (a.all.pieces == 0 || a.reportedInTurn().Output > 0)
	return input, output, output && (input || a.values[total] > 0)
}

// HasStatedOutput reports whether the stated usage covers the output so far. The count with which a
// stream opens does not, because reasoning may follow it unseen.
func (a *ResponseReader) HasStatedOutput() bool {
	_, stated, _ := a.Reports()
	return stated && a.HasText()
}

// Ended reports whether a stream has sent its last event, or a WebSocket session is between two
// model responses.
func (a *ResponseReader) Ended() bool {
	if a.session {
		return !a.inTurn()
	}
	return a.ended
}

// RaisedIn returns the number of the last event that raised the cost.
func (a *ResponseReader) RaisedIn() int64 { return a.raisedIn }

// HasUsage reports whether the response has reported any token count.
func (a *ResponseReader) HasUsage() bool { return a.seenIn > 0 || a.past.Input+a.past.Output > 0 }

// HasText reports whether the response contains any generated output.
func (a *ResponseReader) HasText() bool { return a.all.pieces > 0 }

// Failed reports whether the response is an error without output, and so is not billed. Usage that
// was reported before the error is disregarded, because Anthropic's streams report the prompt and
// one output token before generation begins. Usage reported with or after the error means that the
// call is billed.
func (a *ResponseReader) Failed() bool {
	return a.failedIn > 0 && !a.HasText() && a.seenIn < a.failedIn && a.values[output] <= openingOutputMax
}

// openingOutputMax is the maximum output count that the first event of a stream is expected to
// report.
const openingOutputMax = 32

// IsTokenCountOnly reports whether the response only gives the size of a prompt, as count_tokens
// does.
func (a *ResponseReader) IsTokenCountOnly() bool { return a.hasTokenCount && !a.hasOtherValues }
