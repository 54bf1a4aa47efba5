package llm

import "bytes"

const (
	// LettersPerToken is the assumed amount of text per token; see jsonscan.Weight.
	LettersPerToken = 4
	// imageTokens is roughly the maximum that providers count for an image, since they scale large
	// images down.
	imageTokens = 1500
	// mediaBytesPerToken is a rough estimate for audio and documents, whose real token counts
	// depend on duration and pages. The usage in the response corrects the estimate.
	mediaBytesPerToken = 1000
	// minMediaBytes is the minimum length of a string that is checked for being encoded media.
	minMediaBytes = 256
)

// TokensOf converts a text weight (see jsonscan.Weight) to tokens, rounding up.
func TokensOf(weight int64) int64 { return (weight + LettersPerToken - 1) / LettersPerToken }

func mediaTokens(size int64, isImage bool) int64 {
	if isImage {
		return min(TokensOf(size), imageTokens)
	}
	return min(TokensOf(size), imageTokens+size/mediaBytesPerToken)
}

// Opaque reports whether a JSON string in a request is encoded binary data, judging by its key and
// its first bytes. If so, it also returns the estimated tokens.
func Opaque(key, head []byte, size int64) (tokens int64, is bool) {
	if size < minMediaBytes {
		return 0, false
	}
	switch string(key) {
	case "url", "image_url", "file_data", "data", "bytes", "image", "images", "inputImage", "image_base64", "bytesBase64Encoded", "audio", "audio_url", "input_audio",
		"signature", "thoughtSignature", "thought_signature", "encrypted_content":
	default:
		return 0, false
	}
	head = head[:min(len(head), 100)]
	if !bytes.HasPrefix(head, []byte("data:")) && bytes.ContainsAny(head, " ,.:{") {
		return 0, false // a document in plain text
	}
	for _, start := range [...]string{"data:image", "/9j/", `\/9j`, "iVBOR", "R0lGO"} { // JPEG, PNG and GIF in base64
		if bytes.HasPrefix(head, []byte(start)) {
			return mediaTokens(size, true), true
		}
	}
	isWebP := len(head) > 16 && string(head[:5]) == "UklGR" && string(head[12:16]) == "RUJQ" // WAV files have the same RIFF prefix
	return mediaTokens(size, isWebP), true
}
