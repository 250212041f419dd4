// SPDX-License-Identifier: Apache-2.0

// Command oracle asks 2,000 questions of a model that charges per answer. It shows how interrupted
// tasks avoid paying twice.
//
// `oracle ask FILE` is one task: it asks the file's questions one by one, and checkpoints each answer
// before the next question. A new attempt resumes after the last saved answer.
//
// `oracle serve` is the model. At exit it prints how many answers were paid for twice.
package main
