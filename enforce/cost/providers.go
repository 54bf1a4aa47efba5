package cost

import "bytes"

// This file is all that the package knows about the JSON of language models. Whole paths are
// compared, because a caller can put any key into metadata or a tool's input.

// The kinds of value in an answer. Those up to total are numbers of tokens.
const (
	input      = iota
	extraInput // is not part of input: writes to a cache, or results of the provider's tools
	output
	thoughts
	stepInput // of one of several steps, which add up
	stepOutput
	total
	generated    // text
	choice       // the number of one of the alternative texts
	choiceOutput // the output tokens of only one of them
	quotation    // part of an answer that only says how large a prompt is
	unrelated
)

func kindOf(path []byte) int {
	for _, wrapper := range [...]string{".response.", ".message.", ".interaction.", ".x_groq."} {
		if rest, ok := bytes.CutPrefix(path, []byte(wrapper)); ok && bytes.HasPrefix(rest, []byte("usage.")) {
			path = path[len(wrapper)-1:]
		}
	}
	const bedrock = ".amazon-bedrock-invocationMetrics"
	// The lines of each case are OpenAI and Anthropic, then Gemini, then Bedrock, Ollama and llama.cpp.
	switch string(path) {
	case ".usage.prompt_tokens", ".usage.input_tokens",
		".usageMetadata.promptTokenCount", ".usage.total_input_tokens",
		".usage.inputTokens", bedrock + ".inputTokenCount", ".prompt_eval_count", ".tokens_evaluated":
		return input
	case ".usage.cache_creation_input_tokens",
		".usageMetadata.toolUsePromptTokenCount", ".usage.total_tool_use_tokens",
		".usage.cacheWriteInputTokens", bedrock + ".cacheWriteInputTokenCount":
		return extraInput
	case ".usage.completion_tokens", ".usage.output_tokens",
		".usageMetadata.candidatesTokenCount", ".usage.total_output_tokens",
		".usage.outputTokens", bedrock + ".outputTokenCount", ".eval_count", ".tokens_predicted":
		return output
	case ".usageMetadata.thoughtsTokenCount", ".usage.total_thought_tokens":
		return thoughts
	case ".usage.iterations.input_tokens", ".usage.iterations.cache_creation_input_tokens": // Anthropic's totals omit compaction
		return stepInput
	case ".usage.iterations.output_tokens":
		return stepOutput
	case ".usage.total_tokens", ".usageMetadata.totalTokenCount": // not Bedrock's total, which includes cache reads
		return total
	case ".choices.delta.content", ".choices.delta.refusal", ".choices.delta.reasoning", ".choices.delta.reasoning_content",
		".choices.delta.tool_calls.function.arguments", ".choices.message.content", ".choices.message.tool_calls.function.arguments", ".choices.text",
		".delta", ".output.content.text", ".delta.text", ".delta.thinking", ".delta.partial_json", ".content.text",
		".candidates.content.parts.text",
		".delta.reasoningContent.text", ".delta.toolUse.input", ".contentBlockDelta.delta.text", ".generation",
		".message.content", ".message.thinking", ".response", ".thinking", ".content":
		return generated
	case ".choices.index", ".index":
		return choice
	case ".timings.predicted_n":
		return choiceOutput
	case ".input_tokens", ".context_management.original_input_tokens",
		".totalTokens", ".totalBillableCharacters", ".cachedContentTokenCount", ".promptTokensDetails.modality", ".promptTokensDetails.tokenCount",
		".inputTokens":
		return quotation
	}
	return unrelated
}

// tokenHeaders are where Bedrock's InvokeModel reports tokens, by kind.
var tokenHeaders = []string{
	input:      "X-Amzn-Bedrock-Input-Token-Count",
	extraInput: "X-Amzn-Bedrock-Cache-Write-Input-Token-Count",
	output:     "X-Amzn-Bedrock-Output-Token-Count",
}

// endsStream recognizes the last event. Clients may hang up on it, before the body ends.
func endsStream(path, value []byte) bool {
	switch string(value) {
	case "DONE": // the scanner reads [DONE] as an array
		return len(path) == 0
	case "message_stop", "response.completed", "response.incomplete", "response.failed":
		return string(path) == ".type"
	case "interaction.completed":
		return string(path) == ".event_type"
	case "true":
		return string(path) == ".done"
	}
	return string(path) == ".metrics.latencyMs" || string(path) == ".amazon-bedrock-invocationMetrics.outputTokenCount"
}

// announcesAudio recognizes an event whose delta is sound in base64, not text.
func announcesAudio(path, value []byte) bool {
	return string(path) == ".type" && bytes.HasSuffix(value, []byte("audio.delta"))
}

// isImage recognizes an inline image in a request. Some of these fields also take documents.
func isImage(path, head []byte) bool {
	switch string(path) {
	case ".messages.content.image_url.url", ".input.content.image_url", ".input.output.image_url",
		".messages.content.source.data", ".messages.content.content.source.data",
		".contents.parts.inlineData.data", ".contents.parts.inline_data.data",
		".messages.content.image.source.bytes", ".messages.images", ".images":
		// A data URL, or the start of JPEG, PNG, WebP or GIF in base64.
		for _, start := range [...]string{"data:image/", "/9j/", "iVBOR", "UklGR", "R0lGO"} {
			if bytes.HasPrefix(head, []byte(start)) {
				return true
			}
		}
	}
	return false
}
