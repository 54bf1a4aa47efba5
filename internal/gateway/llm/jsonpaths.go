package llm

import (
	"bytes"
	"slices"
)

// This file lists the JSON paths at which providers' responses carry usage, text and errors. Entire
// paths are compared, because a caller can put any key into metadata or a tool's input.

// kind classifies a JSON value in a response.
type kind uint8

// The kinds of value in a response. All kinds up to the marker constant named counts are token
// counts.
const (
	input      kind = iota
	toolInput       // results of the provider's built-in tools; not included in input
	readPart        // cache reads that are included in input
	writePart       // cache writes that are included in input
	readExtra       // cache reads that are not included in input
	writeExtra      // cache writes that are not included in input
	writeHour       // one-hour cache writes; included in the cache writes
	audioInput      // included in input
	audioRead       // cached audio; included in both audioInput and readPart
	imageInput      // the kinds for images and video are like those for audio
	imageRead
	videoInput
	videoRead
	write12Hours // included in the cache writes
	output
	reasoningExtra // reasoning tokens that are not included in output
	reasoning      // included in output, like audioOutput and imageOutput
	audioOutput
	imageOutput
	videoOutput
	total
	billedInput // Cohere bills fewer tokens than it counts
	billedOutput
	searches
	stepInput // the kinds named step... are reported once per step of a multi-step generation, and are summed
	stepRead
	stepWrite
	stepHour
	stepOutput
	counts

	generated        // generated text
	choice           // the index of a choice (an alternative completion)
	choiceOutput     // the output tokens of a single choice
	tokenCountResult // part of a count_tokens response, which only reports the size of a prompt
	vector           // part of an embedding
	failure
	eventType
	modelName
	tierName
	groqMark
	unrelated
)

// unwrap strips the envelope that stream events put around a usage object, such as ".response".
func unwrap(path []byte) []byte {
	if len(path) < len(".delta.meta.") {
		return path
	}
	dot := 1 + bytes.IndexByte(path[1:], '.')
	rest := path[dot:]
	switch string(path[:dot]) {
	case ".response", ".message", ".interaction", ".x_groq", ".delta", ".metadata":
		if bytes.HasPrefix(rest, []byte(".usage.")) || bytes.HasPrefix(rest, []byte(".meta.")) || bytes.HasPrefix(rest, []byte(".tool_usage.")) {
			return rest
		}
	}
	return path
}

const (
	gemini  = ".usageMetadata."
	bedrock = ".amazon-bedrock-invocationMetrics."
)

// countOf returns the kind of the token count at a JSON path, or unrelated. Each case lists the
// paths of OpenAI and Anthropic first, then Gemini, then Bedrock, then other providers.
func countOf(path []byte) kind {
	switch string(path) {
	case ".usage.prompt_tokens", ".usage.input_tokens",
		gemini + "promptTokenCount", ".usage.total_input_tokens",
		".usage.inputTokens", bedrock + "inputTokenCount", ".inputTextTokenCount",
		".prompt_eval_count", ".tokens_evaluated", ".usage.tokens.input_tokens", ".meta.tokens.input_tokens":
		return input
	case gemini + "toolUsePromptTokenCount", ".usage.total_tool_use_tokens":
		return toolInput
	case ".usage.prompt_tokens_details.cached_tokens", ".usage.input_tokens_details.cached_tokens", ".usage.input_token_details.cached_tokens",
		gemini + "cachedContentTokenCount", ".usage.total_cached_tokens",
		".usage.prompt_cache_hit_tokens", ".usage.num_cached_tokens", ".usage.cached_tokens":
		return readPart
	case ".usage.prompt_tokens_details.cache_write_tokens", ".usage.input_tokens_details.cache_write_tokens":
		return writePart
	case ".usage.cache_read_input_tokens",
		".usage.cacheReadInputTokens", ".usage.cacheReadInputTokenCount", bedrock + "cacheReadInputTokenCount":
		return readExtra
	case ".usage.cache_creation_input_tokens",
		".usage.cacheWriteInputTokens", ".usage.cacheWriteInputTokenCount", bedrock + "cacheWriteInputTokenCount":
		return writeExtra
	case ".usage.cache_creation.ephemeral_1h_input_tokens":
		return writeHour
	case ".usage.prompt_tokens_details.audio_tokens", ".usage.input_token_details.audio_tokens", ".usage.input_tokens_details.audio_tokens":
		return audioInput
	case ".usage.input_token_details.cached_tokens_details.audio_tokens":
		return audioRead
	case ".usage.prompt_tokens_details.image_tokens", ".usage.input_token_details.image_tokens", ".usage.input_tokens_details.image_tokens":
		return imageInput
	case ".usage.input_token_details.cached_tokens_details.image_tokens", ".usage.input_tokens_details.cached_tokens_details.image_tokens":
		return imageRead
	case ".usage.prompt_tokens_details.video_tokens":
		return videoInput
	case ".usage.input_tokens_details.cache_write_tokens_details.ttl_12h_tokens", ".usage.prompt_tokens_details.cache_write_tokens_details.ttl_12h_tokens":
		return write12Hours
	case ".usage.completion_tokens", ".usage.output_tokens",
		gemini + "candidatesTokenCount", gemini + "responseTokenCount", ".usage.total_output_tokens",
		".usage.outputTokens", bedrock + "outputTokenCount",
		".eval_count", ".tokens_predicted", ".usage.tokens.output_tokens", ".meta.tokens.output_tokens":
		return output
	case gemini + "thoughtsTokenCount", ".usage.total_thought_tokens":
		return reasoningExtra
	case ".usage.completion_tokens_details.reasoning_tokens", ".usage.output_tokens_details.reasoning_tokens", ".usage.output_tokens_details.thinking_tokens":
		return reasoning
	case ".usage.completion_tokens_details.audio_tokens", ".usage.output_token_details.audio_tokens":
		return audioOutput
	case ".usage.completion_tokens_details.image_tokens", ".usage.output_tokens_details.image_tokens":
		return imageOutput
	case ".usage.total_tokens", gemini + "totalTokenCount": // not Bedrock's total, which includes cache reads
		return total
	case ".usage.billed_units.input_tokens", ".meta.billed_units.input_tokens":
		return billedInput
	case ".usage.billed_units.output_tokens", ".meta.billed_units.output_tokens":
		return billedOutput
	case ".usage.server_tool_use.web_search_requests", ".tool_usage.web_search.num_requests", ".usage.server_tool_use_details.web_search_requests",
		".usage.server_side_tool_usage_details.web_search_calls", ".usage.num_search_queries":
		return searches
	// Anthropic's totals omit the tokens of context compaction, so read the counts per iteration.
	case ".usage.iterations.input_tokens",
		".predictions.embeddings.statistics.token_count":
		return stepInput
	case ".usage.iterations.cache_read_input_tokens":
		return stepRead
	case ".usage.iterations.cache_creation_input_tokens":
		return stepWrite
	case ".usage.iterations.cache_creation.ephemeral_1h_input_tokens":
		return stepHour
	case ".usage.iterations.output_tokens":
		return stepOutput
	}
	return unrelated
}

// kindOf returns the kind of a value that is not part of the usage counts, or unrelated.
func kindOf(path []byte) kind {
	switch string(path) {
	case ".choices.delta.content", ".choices.delta.refusal", ".choices.delta.reasoning", ".choices.delta.reasoning_content",
		".choices.delta.content.text", ".choices.delta.content.thinking.text", ".choices.delta.audio.transcript",
		".choices.delta.tool_calls.function.arguments", ".choices.delta.function_call.arguments",
		".choices.message.content", ".choices.message.tool_calls.function.arguments", ".choices.text",
		".delta", ".output.content.text", ".delta.text", ".delta.thinking", ".delta.partial_json", ".content.text", ".completion",
		".steps.content.text", ".outputs.text",
		".candidates.content.parts.text", ".candidates.content.parts.functionCall.name", ".serverContent.modelTurn.parts.text", ".serverContent.modelTurn.parts.inlineData.mimeType",
		".delta.reasoningContent.text", ".delta.toolUse.input", ".contentBlockDelta.delta.text", ".generation", ".outputText",
		".message.content", ".message.thinking", ".response", ".thinking", ".content",
		".message.content.text", ".delta.message.content.text", ".delta.message.content.thinking", ".delta.message.tool_plan", ".delta.message.tool_calls.function.arguments":
		return generated
	case ".choices.index", ".index":
		return choice
	case ".timings.predicted_n":
		return choiceOutput
	case ".input_tokens", ".context_management.original_input_tokens",
		".totalTokens", ".totalBillableCharacters", ".cachedContentTokenCount", ".promptTokensDetails.modality", ".promptTokensDetails.tokenCount",
		".inputTokens":
		return tokenCountResult
	case ".data.embedding", ".data.relevance_score", ".results.relevance_score":
		return vector
	case ".error", ".error.message", ".error.type", ".response.error.message", ".delta.error":
		return failure
	case ".type", ".event_type":
		return eventType
	case ".model", ".response.model", ".message.model", ".session.model", ".modelVersion", ".interaction.model":
		return modelName
	case ".service_tier", ".response.service_tier", ".usage.service_tier", gemini + "serviceTier", gemini + "trafficType", ".serviceTier.type", ".interaction.service_tier":
		return tierName
	case ".x_groq.id":
		return groqMark
	}
	return unrelated
}

// listedKind returns the kind of a count in a list of labeled counts, such as Gemini's counts per
// modality, or unrelated.
func listedKind(list []byte, label string) kind {
	var byModality [3]kind
	switch string(list) {
	case gemini + "promptTokensDetails", gemini + "promptTokenDetails", ".usage.input_tokens_by_modality":
		byModality = [...]kind{audioInput, imageInput, videoInput}
	case gemini + "cacheTokensDetails", ".usage.cached_tokens_by_modality":
		byModality = [...]kind{audioRead, imageRead, videoRead}
	case gemini + "candidatesTokensDetails", gemini + "responseTokensDetails", ".usage.output_tokens_by_modality":
		byModality = [...]kind{audioOutput, imageOutput, videoOutput}
	default:
		if label == "1h" && string(list) == ".usage.cacheDetails" {
			return writeHour
		}
		return unrelated
	}
	if i := slices.Index(listLabels[:len(byModality)], label); i >= 0 {
		return byModality[i]
	}
	return unrelated
}

// listLabels are the labels that listedKind knows, beginning with the modalities.
var listLabels = [...]string{"AUDIO", "IMAGE", "VIDEO", "1h"}

// countHeaders are where Bedrock's InvokeModel reports tokens.
var countHeaders = [...]string{
	input:      "X-Amzn-Bedrock-Input-Token-Count",
	readExtra:  "X-Amzn-Bedrock-Cache-Read-Input-Token-Count",
	writeExtra: "X-Amzn-Bedrock-Cache-Write-Input-Token-Count",
	output:     "X-Amzn-Bedrock-Output-Token-Count",
}

// EndsStream reports whether a JSON value marks the last event of a stream. Clients may disconnect
// after that event, before the body ends.
func EndsStream(path, value []byte) bool {
	switch string(value) {
	case "DONE": // the JSON scanner reads the end marker [DONE] as an array that contains DONE
		return len(path) == 0
	case "message_stop", "message-end", "response.completed", "response.incomplete", "response.failed":
		return string(path) == ".type"
	case "interaction.completed", "stream-end":
		return string(path) == ".event_type"
	case "true":
		return string(path) == ".done"
	}
	return string(path) == ".metrics.latencyMs" || string(path) == bedrock+"outputTokenCount"
}
