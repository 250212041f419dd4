// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import "bytes"

// Usage has the tokens of a call. Each token is in one field.
type Usage struct {
	// Input is neither read from the server's prompt cache, as Cached is, nor written to it, as CacheWrite is.
	Input, Cached, CacheWrite uint64
	// Output includes reasoning.
	Output uint64
}

// Total returns the sum.
func (u Usage) Total() uint64 { return u.Input + u.Cached + u.CacheWrite + u.Output }

// report has the counts of an answer as its server states them. A stream states running totals, so the largest holds.
type report struct {
	// prompt includes all tokens of the cache. input includes only cachedWithin and writtenWithin.
	prompt, input               uint64
	cachedWithin, writtenWithin uint64
	cachedBeside, writtenBeside uint64
	// cachedOfPrompt counts only as a part of prompt. Beside billed units, the same name may include unbilled tokens.
	cachedOfPrompt uint64
	// toolResults and thoughts are Gemini's, which counts them in neither prompt nor output.
	toolResults, thoughts uint64
	output, total         uint64
	// iterations sums up a list of counts in the current document. For Anthropic, only that includes the compaction of a context.
	iterations Usage
}

// countName returns the name of the count that a path leads to, or nil.
func countName(path []byte) []byte {
	for _, holder := range []string{".usage.", ".usage_metadata.", ".meta.billed_units.", ".amazon-bedrock-invocation_metrics."} {
		if parents, name, ok := bytes.Cut(path, []byte(holder)); ok && !isModelsOwnText(parents) {
			return name
		}
	}
	switch string(path) {
	case ".prompt_eval_count", ".prompt_eval_cached_count", ".eval_count", ".prompt_token_count", ".generation_token_count", ".input_text_token_count":
		return path[1:] // Ollama, and Bedrock's invoke
	case ".predictions.embeddings.statistics.token_count":
		return []byte("iterations.input_tokens") // Vertex has a count for each text
	}
	return nil
}

// isModelsOwnText reports whether the model has chosen the names below a path, as in the arguments of a tool.
func isModelsOwnText(path []byte) bool {
	return bytes.Contains(path, []byte(".content")) || bytes.Contains(path, []byte(".arguments"))
}

func (r *report) addCount(name []byte, n uint64) {
	raise := func(count *uint64) { *count = max(*count, n) }
	switch string(name) {
	case "prompt_tokens", "prompt_token_count", "total_input_tokens", "prompt_eval_count", "input_text_token_count":
		raise(&r.prompt)
	case "input_tokens", "billed_units.input_tokens", "input_token_count":
		raise(&r.input)
	case "prompt_tokens_details.cached_tokens", "input_tokens_details.cached_tokens", "cached_content_token_count", "total_cached_tokens",
		"prompt_cache_hit_tokens", "prompt_eval_cached_count":
		raise(&r.cachedWithin)
	case "cached_tokens":
		raise(&r.cachedOfPrompt)
	case "prompt_tokens_details.cache_write_tokens", "input_tokens_details.cache_write_tokens":
		raise(&r.writtenWithin)
	case "cache_read_input_tokens", "cache_read_input_token_count":
		raise(&r.cachedBeside)
	case "cache_creation_input_tokens", "cache_write_input_tokens", "cache_write_input_token_count":
		raise(&r.writtenBeside)
	case "tool_use_prompt_token_count", "total_tool_use_tokens":
		raise(&r.toolResults)
	case "thoughts_token_count", "total_thought_tokens":
		raise(&r.thoughts)
	case "completion_tokens", "output_tokens", "candidates_token_count", "total_output_tokens", "eval_count", "generation_token_count",
		"billed_units.output_tokens", "output_token_count":
		raise(&r.output)
	case "total_tokens", "total_token_count":
		raise(&r.total)
	case "iterations.input_tokens":
		r.iterations.Input += n
	case "iterations.cache_read_input_tokens":
		r.iterations.Cached += n
	case "iterations.cache_creation_input_tokens":
		r.iterations.CacheWrite += n
	case "iterations.output_tokens":
		r.iterations.Output += n
	}
}

func (r *report) endDocument() {
	r.input = max(r.input, r.iterations.Input)
	r.cachedBeside = max(r.cachedBeside, r.iterations.Cached)
	r.writtenBeside = max(r.writtenBeside, r.iterations.CacheWrite)
	r.output = max(r.output, r.iterations.Output)
	r.iterations = Usage{}
}

// usage counts each token once. The request divides a total that comes without its parts.
func (r *report) usage(request Request) Usage {
	cached := max(r.cachedWithin, r.cachedBeside, min(r.cachedOfPrompt, r.prompt))
	u := Usage{Cached: cached, CacheWrite: max(r.writtenWithin, r.writtenBeside), Output: r.output + r.thoughts}
	allInput := max(r.prompt, r.input+r.cachedBeside+r.writtenBeside) + r.toolResults
	u.Input = allInput - min(allInput, u.Cached+u.CacheWrite)
	rest := r.total - min(r.total, u.Total())
	switch {
	case request.HasNoOutput, allInput == 0 && u.Output > 0:
		u.Input += rest
	case allInput > 0: // some servers leave reasoning out of the output
		u.Output += rest
	default:
		u.Input = min(rest, request.Input)
		u.Output = rest - u.Input
	}
	return u
}
