package llm

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Media describes a request for speech, a transcript, images or video. Fields that the request does
// not set are zero.
type Media struct {
	Characters    int64 // of the text to speak
	Count         int64 // images or videos to generate
	Seconds       int64 // of each video
	UploadSeconds int64 // estimated duration of the uploaded files, if they are audio
	// Size is like 1024x1536, and Resolution like 1080p.
	Size, Resolution, Quality string
}

const (
	optionMax  = 64      // bytes kept of an option's value
	secondsMax = 1 << 20 // keeps the product with Media.Count from overflowing
)

// mediaFieldOf is like fieldOf, for the requests that have a [Media].
func mediaFieldOf(at scope, key string) field {
	if at != atTop && at != inParameters {
		return unread
	}
	switch key {
	case "parameters":
		if at == atTop {
			return fParameters
		}
	case "input":
		return fText
	case "n", "sampleCount":
		return fCount
	case "seconds", "duration", "durationSeconds":
		return fSeconds
	case "size":
		return fSize
	case "resolution":
		return fResolution
	case "quality":
		return fQuality
	}
	return unread
}

// readOption stores a valid JSON value. An unexpected type is no error, because APIs use the same
// key for different things: the speed of speech, for example, is a number.
func (a *Request) readOption(f field, value []byte) {
	var text string
	switch {
	case value[0] == '"':
		_ = json.Unmarshal(value, &text)
	case value[0] == '{' && (f == fTier || f == fSearchOptions):
		var object struct {
			Type string `json:"type"`
			Size string `json:"search_context_size"`
		}
		_ = json.Unmarshal(value, &object)
		if f == fTier {
			text = object.Type
		} else {
			text = cmp.Or(object.Size, "medium")
		}
	case f == fCount || f == fSeconds:
		text = string(value)
	}
	a.setOption(f, text)
}

func (a *Request) setOption(f field, text string) {
	m, word := &a.Media, strings.ToLower(strings.Clone(text[:min(len(text), optionMax)]))
	switch f {
	case fTier:
		if tier := tierNamed(word); !strings.HasPrefix(tier, "batch") { // asking for it does not make a call part of a batch
			a.Tier = tier
		}
	case fSpeed:
		a.Speed = word
	case fGeo:
		a.Geo = word
	case fSearchOptions:
		a.SearchSize = word
	case fText:
		m.Characters += int64(utf8.RuneCountInString(text))
	case fCount:
		m.Count = max(m.Count, min(jsonscan.Amount([]byte(word)), choicesMax))
	case fSeconds:
		m.Seconds = max(m.Seconds, min(jsonscan.Amount([]byte(word)), secondsMax))
	case fSize:
		m.Size = word
	case fResolution:
		m.Resolution = word
	case fQuality:
		m.Quality = word
	}
}

// tierNamed returns a service tier in lower case, and without the prefixes of Google's names, such
// as ON_DEMAND_FLEX.
func tierNamed(name string) string {
	if name == "" {
		return ""
	}
	name = strings.ToLower(name)
	for _, prefix := range [...]string{"service_tier", "traffic_type", "on_demand", "_"} {
		name = strings.TrimPrefix(name, prefix)
	}
	return cmp.Or(name, "default")
}

// audioSeconds estimates the duration of an audio file from its size and first bytes. A WAV file
// states its data rate, and any other is assumed to have 64 kbit/s.
func audioSeconds(head []byte, size int64) int64 {
	const wavHeader = 44
	perSecond := int64(8000)
	if len(head) >= wavHeader && string(head[8:16]) == "WAVEfmt " {
		// Decoders ignore the stated rate, so believe no more than 48 kHz in 16-bit stereo.
		perSecond, size = min(max(int64(binary.LittleEndian.Uint32(head[28:])), 1000), 192_000), size-wavHeader
	}
	return (size + perSecond - 1) / perSecond
}
