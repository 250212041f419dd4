// SPDX-License-Identifier: Apache-2.0

// Package tokenmeter counts the tokens of calls to language models, and puts a price on them. It does no I/O.
//
//	request := tokenmeter.ParseRequest(path, body) // an estimate, before the call
//	answer := tokenmeter.NewAnswer(request, contentType)
//	io.Copy(answer, response)
//	usage, isEstimated := answer.Usage()
//
// Forms are told apart by the names of their fields and not by the host, since many servers imitate the large
// makers' APIs, and mix them. The names of counts are in one place (addCount in report.go).
//
// An answer is read as it passes, in constant memory, so its length does not matter, nor where its usage stands.
// Nothing fails: what is not understood counts as nothing. No type is safe for concurrent use.
package tokenmeter
