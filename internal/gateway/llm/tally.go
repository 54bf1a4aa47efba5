package llm

import (
	"cmp"
	"strings"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Tally is the tokens of an answer.
type Tally struct {
	// Input and Output count against a limit of tokens. That leaves out reads from a cache where
	// the provider does: Anthropic, Bedrock and Groq.
	Input, Output int64
	Usage         Usage
}

// add keeps the sums of a session that never ends from overflowing.
func (t *Tally) add(more *Tally) {
	for i, n := range more.amounts() {
		sum := t.amounts()[i]
		*sum = min(*sum+*n, jsonscan.AmountMax)
	}
}

func (t *Tally) amounts() [12]*int64 {
	u := &t.Usage
	return [...]*int64{
		&t.Input, &t.Output, &u.Input, &u.CachedInput, &u.CacheWrite, &u.CacheWriteHour, &u.AudioInput,
		&u.Output, &u.AudioOutput, &u.ImageOutput, &u.Reasoning, &u.Searches,
	}
}

// Raise makes guesses count where they are above the tally, as plain input and output.
func (t *Tally) Raise(input, output int64) {
	input, output = max(input-t.Input, 0), max(output-t.Output, 0)
	t.Input, t.Usage.Input = t.Input+input, t.Usage.Input+input
	t.Output, t.Usage.Output = t.Output+output, t.Usage.Output+output
}

// reportedInTurn returns what the turn has stated.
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
		// Gateways that answer in OpenAI's API for Anthropic give the parts in the words of both.
		v[readPart], v[writePart] = max(v[readPart], v[readExtra]), max(v[writePart], v[writeExtra])
		v[readExtra], v[writeExtra] = 0, 0
	}
	t := Tally{Input: v[input] + v[toolInput] + v[writeExtra], Output: v[output] + v[reasoningExtra]}
	if rest := v[total] - t.Input - v[readExtra]; t.Input > 0 || t.Output == 0 {
		t.Output = max(t.Output, rest) // some servers show their reasoning only in the total
	} else {
		t.Input = max(rest-t.Output, 0)
		v[input] = t.Input
	}
	t.Usage = split(&v, t.Output)
	if t.Input+v[output]+v[reasoningExtra] == 0 && !a.HasText() { // only a total, as for a cache that is filled
		t.Usage = Usage{Input: t.Output}
	}
	if a.groq {
		t.Input -= t.Usage.CachedInput - v[readExtra]
	}
	return t
}

// split sorts the counts into kinds that do not overlap. No part is taken to exceed its whole.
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
	return u
}

// Reported returns what the answer has stated so far.
func (a *ResponseReader) Reported() Tally { return a.withPastTurns(a.reportedInTurn()) }

// Estimate is Stated, raised by the text that came after the last usage, and by a guess of the prompt
// if the answer has not stated that.
func (a *ResponseReader) Estimate(prompt int64) Tally {
	t, out := a.reportedInTurn(), a.tokensIn(a.fresh)
	if a.session && a.inTurn() {
		prompt = max(prompt, a.lastInput) // each turn pays for the conversation so far
	}
	if a.hasInput() && !a.partial() {
		prompt = 0
	} else if a.values[output] == 0 && t.Output > 0 { // there is only a total, and the prompt is in it
		prompt = min(prompt, t.Output)
		t.Output, t.Usage.Output = t.Output-prompt, max(t.Usage.Output-prompt, 0)
		t.Usage.Reasoning = min(t.Usage.Reasoning, t.Usage.Output)
	}
	if out += t.Output; a.partial() {
		out = max(out, a.tokensIn(a.all))
	}
	t.Raise(prompt, out)
	return a.withPastTurns(t)
}

// withPastTurns adds the earlier turns and the names.
func (a *ResponseReader) withPastTurns(t Tally) Tally {
	if a.session {
		t.add(&a.past)
	}
	t.Usage.Model = a.model
	return t
}

// Tier returns the service tier in lower case.
func (a *ResponseReader) Tier() string {
	if a.tier == "" {
		return ""
	}
	// Vertex says ON_DEMAND, ON_DEMAND_FLEX and so on.
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(a.tier), "on_demand"), "_"), "default")
}

func (a *ResponseReader) tokensIn(t text) int64 {
	return max(t.pieces, min((t.weight+a.perToken-1)/a.perToken, jsonscan.AmountMax))
}

// partial reports whether the usage covers only one of several choices, as that of llama.cpp
// does. A client could otherwise get a hundred texts for the price of one.
func (a *ResponseReader) partial() bool {
	return a.several && a.oneChoice > 0 && a.values[output] <= a.oneChoice
}

func (a *ResponseReader) hasInput() bool {
	v := &a.values
	return a.omitsZero || v[input]+v[toolInput]+v[readExtra]+v[writeExtra]+v[billedInput]+v[stepInput] > 0 || v[total] > 0 && (a.embeds || v[output] > 0)
}

func (a *ResponseReader) inTurn() bool { return a.begun || a.all.pieces > 0 || a.seenIn > 0 }

// Reports reports whether the answer has stated all of its input, all of its output, and their sum.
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

// Ended reports whether a stream has sent its last event, or a session is between two turns.
func (a *ResponseReader) Ended() bool {
	if a.session {
		return !a.inTurn()
	}
	return a.ended
}

// RaisedIn returns the number of the last event that raised the cost.
func (a *ResponseReader) RaisedIn() int64 { return a.raisedIn }

// HasUsage reports whether the answer has stated any count.
func (a *ResponseReader) HasUsage() bool { return a.seenIn > 0 || a.past.Input+a.past.Output > 0 }

// HasText reports whether the model has generated anything that the answer shows.
func (a *ResponseReader) HasText() bool { return a.all.pieces > 0 }

// Failed reports whether the answer is an error without output. Anthropic's streams state the prompt
// and one token before the work begins; only a usage that comes with the error or after it is a bill.
func (a *ResponseReader) Failed() bool {
	return a.failedIn > 0 && !a.HasText() && a.seenIn < a.failedIn && a.values[output] <= openingOutputMax
}

// openingOutputMax is the most output that the first event of a stream states.
const openingOutputMax = 32

// IsTokenCountOnly reports whether the answer only says how large a prompt is.
func (a *ResponseReader) IsTokenCountOnly() bool { return a.hasTokenCount && !a.hasOtherValues }
