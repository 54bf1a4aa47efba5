package spending

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// This file prices the calls that are billed by the second, character, image, page or query.

// Assumptions for calls that do not show their amount.
const (
	defaultImageSize    = "1024x1024"
	defaultAudioSeconds = 60
	defaultVideoSeconds = 8
	spokenPerSecond     = 15 // characters
)

// A model's plain price holds for videos of up to basicResolution lines. Larger ones may have their
// own entry, whose name ends in highRes.
const (
	basicResolution = 720
	highRes         = "-high-res"
)

// PriceOf returns the price for a request, or an error that is meant for the client. For some
// models, the table has a separate entry for each size and quality.
func PriceOf(list *pricing.List, req *llm.Request) (*pricing.Price, error) {
	price, err := list.Find(req.Model)
	listedByTokens := err == nil && price.ByTokens && price.Name != "" // the default price has no name
	if req.API != llm.Other || listedByTokens {
		return price, err
	}
	size := strings.Replace(cmp.Or(req.Media.Size, defaultImageSize), "x", "-x-", 1) + "/"
	variant := cmp.Or(list.Variant(req.Model, cmp.Or(req.Media.Quality, "standard")+"/"+size, ""), list.Variant(req.Model, size, ""))
	if width, height := sidesOf(req.Media.Size); variant == nil && min(width, height) > basicResolution {
		variant = list.Variant(req.Model, "", highRes)
	}
	if variant == nil {
		return price, err
	}
	return variant, nil
}

// sidesOf parses a size such as 1024x1536. It returns zeros for any other text.
func sidesOf(size string) (width, height int64) {
	w, h, ok := strings.Cut(size, "x")
	if !ok {
		return 0, 0
	}
	x, _ := strconv.ParseUint(w, 10, 16)
	y, _ := strconv.ParseUint(h, 10, 16)
	return int64(x), int64(y)
}

// resolutionOf converts a size to the table's name for it, such as 1080p.
func resolutionOf(size string) string {
	switch width, height := sidesOf(size); min(width, height) {
	case 0:
		return ""
	case 2160:
		return "4k"
	default:
		return strconv.FormatInt(min(width, height), 10) + "p"
	}
}

// addUnits replaces the call's tokens with the model's unit, unless the response states tokens that
// have a price. A table may list both prices, and only one of them is charged.
func (c *Call) addUnits(req *llm.Request, u *llm.Usage) {
	p, t := c.Price, &c.Tokens
	if p.Unit != 0 && (!p.ByTokens || isMediaWithoutTokens(req, u)) {
		c.Tokens, c.Estimated = pricing.Tokens{}, false
		stated, guessed := unitsOf(p, req, u)
		t[p.Unit] = stated
		if stated == 0 || p.ByTokens || !coversQuality(p, req.Media.Quality) || !coversResolution(p, c.Resolution) {
			c.guess(p.Unit, cmp.Or(stated, guessed, 1))
		}
		return
	}
	// The APIs for speech and images may report all that they generate as plain output.
	if k := p.OutputKind; k != 0 && req.API == llm.Other && t[k] == 0 && p.Standard(k) != p.Standard(pricing.Output) {
		t[k], t[pricing.Output] = t[pricing.Output], 0
	}
	if u.Seconds > 0 && (u.Estimated || req.API == llm.Session) {
		c.Unpriced = append(c.Unpriced, "usage:seconds")
	}
}

// isMediaWithoutTokens reports whether a call went to an API that is not one for text, such as that
// for images or speech, and its response has not even stated the input tokens.
func isMediaWithoutTokens(req *llm.Request, u *llm.Usage) bool {
	return u.Estimated && !u.InputStated && req.API == llm.Other
}

// coversQuality reports whether a price is known to hold for the quality that a request asks for.
func coversQuality(p *pricing.Price, quality string) bool {
	return quality == "" || quality == "standard" || quality == "auto" || strings.Contains(p.Name, quality+"/")
}

// coversResolution is like coversQuality, for the resolution of a video.
func coversResolution(p *pricing.Price, resolution string) bool {
	if p.Unit != pricing.OutputSeconds || resolution == "" || strings.HasSuffix(p.Name, highRes) {
		return true
	}
	lines, err := strconv.Atoi(strings.TrimSuffix(resolution, "p"))
	return err == nil && lines <= basicResolution || p.Lists(p.Unit, pricing.Tier(resolution))
}

// unitsOf returns the amount that a call shows in the unit of its price, and a guess for the case
// that it shows none. A transcription states its duration only in a JSON response, so the guess comes
// from the size of the upload. Speech that is priced by the second is guessed from its text.
func unitsOf(p *pricing.Price, req *llm.Request, u *llm.Usage) (stated, guessed int64) {
	m := &req.Media
	count, characters := max(m.Count, 1), cmp.Or(m.Characters, req.Prompt*llm.LettersPerToken)
	switch p.Unit {
	case pricing.Characters:
		return m.Characters, characters
	case pricing.InputSeconds:
		return u.Seconds, cmp.Or(m.UploadSeconds, defaultAudioSeconds)
	case pricing.OutputSeconds:
		if p.OutputKind == pricing.AudioOutput {
			return u.Seconds, characters / spokenPerSecond
		}
		return cmp.Or(u.Seconds, m.Seconds) * count, defaultVideoSeconds * count
	case pricing.Images:
		return u.Images, count
	case pricing.Pixels:
		width, height := sidesOf(cmp.Or(u.Size, m.Size, defaultImageSize))
		return u.Images * width * height, max(u.Images, count) * cmp.Or(width*height, 1024*1024)
	case pricing.Pages:
		return u.Pages, 1
	default:
		return u.Queries, 1
	}
}
