package llm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// field identifies a JSON member of a request that affects its cost.
type field uint8

const (
	unread field = iota
	fModel
	fModels // a list of fallback models
	fStream
	fBackground
	fMaxTokens
	fMaxCompletion
	fMaxOutput
	fMaxOther
	fChoices
	fBestOf
	fStreamOptions
	fIncludeUsage
	fSettings // a nested object with generation settings
	fOptions  // the "options" object, which is read like fSettings

	// The remaining fields affect only the price; see options.go.
	fTier
	fSpeed
	fGeo
	fSearchOptions
	fTools
	fParameters
	fText
	fCount
	fSeconds
	fSize
	fResolution
	fQuality
	fieldCount
)

// scope identifies the JSON object of a request in which a key appears.
type scope uint8

const (
	elsewhere scope = iota
	atTop
	inSettings
	inStreamOptions
	inParameters
)

// fieldOf maps a key to a field, using the spellings that providers document.
func fieldOf(at scope, key []byte) field {
	switch at {
	case atTop:
		switch string(key) {
		case "model":
			return fModel
		case "models", "fallbacks":
			return fModels
		case "stream":
			return fStream
		case "background":
			return fBackground
		case "max_tokens", "maxTokens":
			return fMaxTokens
		case "max_completion_tokens":
			return fMaxCompletion
		case "max_output_tokens":
			return fMaxOutput
		case "max_gen_len", "max_tokens_to_sample", "n_predict":
			return fMaxOther
		case "n":
			return fChoices
		case "best_of":
			return fBestOf
		case "stream_options":
			return fStreamOptions
		case "generationConfig", "generation_config", "inferenceConfig", "textGenerationConfig":
			return fSettings
		case "options":
			return fOptions
		case "service_tier", "serviceTier":
			return fTier
		case "speed":
			return fSpeed
		case "inference_geo":
			return fGeo
		case "web_search_options":
			return fSearchOptions
		case "tools":
			return fTools
		}
	case inSettings:
		switch string(key) {
		case "maxOutputTokens", "max_output_tokens", "maxTokens", "max_new_tokens", "maxTokenCount", "num_predict":
			return fMaxOutput
		case "candidateCount", "candidate_count":
			return fChoices
		}
	case inStreamOptions:
		if string(key) == "include_usage" {
			return fIncludeUsage
		}
	}
	return unread
}

// resemblesField reports whether a lenient parser, which ignores case, dashes and underscores,
// would read key as a field that affects the cost.
func resemblesField(at scope, key []byte) bool {
	var buf [24]byte
	folded := buf[:0]
	for _, c := range key {
		if len(folded) == len(buf) {
			return false
		}
		if c != '_' && c != '-' {
			folded = append(folded, c|0x20)
		}
	}
	switch string(folded) {
	case "model", "models", "fallbacks", "stream", "background", "maxcompletiontokens", "n", "bestof", "streamoptions", "generationconfig", "inferenceconfig",
		"servicetier", "speed", "inferencegeo":
		return at == atTop
	case "maxtokens", "maxoutputtokens":
		return at == atTop || at == inSettings
	case "candidatecount":
		return at == inSettings
	case "includeusage":
		return at == inStreamOptions
	}
	return false
}

// requestParser collects the fields of a JSON request body.
type requestParser struct {
	parser
	req                Request // a copy, because a pointer would move the request to the heap
	model              string
	stream, background bool
	maxOutput, choices int64
	options, include   span // the values of stream_options and include_usage
}

type span struct{ from, to int }

// Upper limits that keep the product of output tokens and choices from overflowing. No real model
// comes close to them.
const outputMax, choicesMax = 1 << 24, 1 << 10

func readJSON(req *Request, body []byte) error {
	r := requestParser{parser: parser{text: body}, req: *req}
	r.space()
	if r.next() != '{' {
		if bytes.HasPrefix(body, []byte("\xef\xbb\xbf")) {
			return errors.New("the body begins with a byte order mark, which JSON must not have")
		}
		return errors.New("the body is not a JSON object in UTF-8")
	}
	opens := r.at
	if err := r.members(atTop); err != nil {
		return err
	}
	r.space()
	if r.at < len(body) {
		return errors.New("the body goes on after its JSON object")
	}
	*req = r.req
	req.Model = r.model
	req.Stream = r.stream
	req.Background = r.background
	req.Prompt, req.MaxOutput = TokensOf(r.weight), r.maxOutput*max(r.choices, 1)
	req.Choices = r.choices
	req.EscapeBytes = r.escapeBytes
	if req.API == Other {
		req.Media.Count = max(req.Media.Count, r.choices)
	}
	if req.API == Chat && r.stream {
		req.UsageSplice = r.usageSplice(opens)
	}
	return nil
}

// members parses a JSON object that may contain fields that affect the cost.
func (r *requestParser) members(at scope) error {
	var seen [fieldCount]bool
	for more := r.open('}'); more; more = r.comma('}') {
		key, _ := r.key()
		f := fieldOf(at, key)
		if f == unread && r.req.API == Other {
			f = mediaFieldOf(at, string(key))
		} else if r.req.API == Gemini && at == atTop && string(key) == "agent" { // an interaction has one in place of a model
			f = fModel
		}
		switch {
		case r.failed:
			return r.syntaxError()
		case f == unread && bytes.ContainsFunc(key, func(c rune) bool { return c == '\\' || c > '~' }):
			return fmt.Errorf("the key %.40q must be written in ASCII and without escapes", key)
		case f == unread && resemblesField(at, key):
			return fmt.Errorf("some servers would take the key %.40q for another; spell it as the provider does", key)
		case seen[f] && f != unread:
			return fmt.Errorf("the body gives %s twice", key)
		}
		seen[f] = true
		if err := r.member(f, key); err != nil {
			return err
		}
	}
	return r.syntaxError()
}

func (r *requestParser) member(f field, key []byte) (err error) {
	from, weight := r.at, r.weight
	switch {
	case (f == fSettings || f == fOptions) && r.next() == '{':
		return r.members(inSettings)
	case f == fParameters && r.next() == '{':
		return r.members(inParameters)
	case f == fStreamOptions && r.next() == '{':
		err = r.members(inStreamOptions)
	case f == fTools:
		r.tools(key)
		return r.syntaxError()
	default:
		r.value(key, 1)
		err = r.syntaxError()
	}
	if err != nil || f == unread {
		return err
	}
	if f >= fTier {
		r.req.readOption(f, r.text[from:r.at])
		return nil
	}
	r.weight = weight // settings do not count towards the prompt size
	switch value := r.text[from:r.at]; {
	case f == fStreamOptions:
		r.options = span{from, r.at}
	case f == fIncludeUsage:
		r.include = span{from, r.at}
	case string(value) != "null":
		return r.set(f, key, value)
	}
	return nil
}

// set stores a field's value. It rejects values of the wrong JSON type, because many servers would
// convert strings such as "true" and "100".
func (r *requestParser) set(f field, key, value []byte) error {
	switch f {
	case fModel:
		if value[0] != '"' {
			return errors.New("model must be a string")
		}
		if bytes.IndexByte(value, '\\') < 0 {
			r.model = string(value[1:min(len(value)-1, modelMax+2)])
			return nil
		}
		var model string
		err := json.Unmarshal(value, &model)
		r.model = model
		return err
	case fModels:
		if string(value) != "[]" {
			return fmt.Errorf("a request may name only one model; remove %s", key)
		}
	case fStream:
		if r.stream = value[0] == 't'; !r.stream && value[0] != 'f' {
			return errors.New("stream must be true or false")
		}
	case fBackground:
		r.background = value[0] == 't' // not type-checked, because image requests use "background" for a string
	case fSettings, fOptions:
	default:
		n, err := strconv.ParseFloat(string(value[:min(len(value), 33)]), 64)
		if err != nil || len(value) > 32 {
			return fmt.Errorf("%s must be a number", key)
		}
		if f == fChoices || f == fBestOf {
			r.choices = max(r.choices, int64(math.Ceil(min(max(n, 0), choicesMax))))
		} else {
			r.maxOutput = max(r.maxOutput, int64(math.Ceil(min(max(n, 0), outputMax)))) // llama.cpp uses -1 for no limit
		}
	}
	return nil
}

// usageSplice returns the edit that sets stream_options.include_usage. opens is the offset of the
// opening brace of the body's object, which must not be empty.
func (r *requestParser) usageSplice(opens int) Splice {
	const include = `"include_usage":true`
	switch options := r.text[r.options.from:r.options.to]; {
	case len(options) == 0:
		return Splice{At: opens + 1, Text: `"stream_options":{` + include + `},`}
	case r.include != span{} && r.text[r.include.from] == 't':
		return Splice{}
	case r.include != span{}:
		return Splice{r.include.from, r.include.to - r.include.from, "true"}
	case options[0] == '{' && bytes.IndexByte(options, '"') >= 0:
		return Splice{At: r.options.from + 1, Text: include + ","}
	default:
		return Splice{r.options.from, len(options), "{" + include + "}"}
	}
}
