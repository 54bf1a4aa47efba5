package jobs

import (
	"encoding/binary"

	"github.com/subak-io/subak/internal/gateway/llm"
)

// inputFormat is the first byte of an encoded [Input].
const inputFormat = 1

// Input sums up the requests in the input file of one of OpenAI's batches. It has tokens and not money, so
// that a batch gets the prices of the time at which it starts.
type Input struct {
	API   llm.API
	Model string
	Tools llm.Tools
	// Prompt is the estimated input of all calls, and Output the most that they allow.
	Calls, Prompt, Output int64
}

// ReadInput returns nil unless the file has only requests for text from one model, as OpenAI requires.
func ReadInput(content []byte) *Input {
	var sum Input
	uniform := true
	readable := llm.ReadBatchFile(content, func(req *llm.Request) {
		if sum.Calls == 0 {
			sum.API, sum.Model = req.API, req.Model
		}
		uniform = uniform && req.API == sum.API && req.Model == sum.Model
		sum.Tools |= req.Tools
		sum.Calls++
		sum.Prompt += req.Prompt
		sum.Output += req.MostOutput()
	})
	if !readable || !uniform || sum.API == llm.Other {
		return nil
	}
	return &sum
}

// Mean returns a request with the mean tokens of the calls, rounded up.
func (in *Input) Mean() *llm.Request {
	mean := func(sum int64) int64 { return (sum + in.Calls - 1) / in.Calls }
	return &llm.Request{API: in.API, Model: in.Model, Tools: in.Tools, Prompt: mean(in.Prompt), MaxOutput: mean(in.Output)}
}

// Encode returns the summary in a compact form.
func (in *Input) Encode() []byte {
	out := []byte{inputFormat, byte(in.API), byte(in.Tools)}
	for _, n := range [...]int64{in.Calls, in.Prompt, in.Output} {
		out = binary.AppendVarint(out, n)
	}
	return append(out, in.Model...)
}

// DecodeInput returns nil if data is not an encoded Input.
func DecodeInput(data []byte) *Input {
	if len(data) < 3 || data[0] != inputFormat {
		return nil
	}
	in := &Input{API: llm.API(data[1]), Tools: llm.Tools(data[2])}
	data = data[3:]
	for _, field := range [...]*int64{&in.Calls, &in.Prompt, &in.Output} {
		n, size := binary.Varint(data)
		if size <= 0 || n < 0 {
			return nil
		}
		*field, data = n, data[size:]
	}
	if in.Calls == 0 {
		return nil
	}
	in.Model = string(data)
	return in
}
