// SPDX-License-Identifier: Apache-2.0

package finding

// Topic is a heading of the reference.
type Topic string

const (
	topicAWS             Topic = "AWS"
	topicAdministration  Topic = "Administration"
	topicBills           Topic = "Requests and bills"
	topicCheckpoints     Topic = "Checkpoints"
	topicClusterProblems Topic = "Problems of a cluster"
	topicDependencies    Topic = "Dependencies and schedules"
	topicEarlierResults  Topic = "Earlier results"
	topicInputs          Topic = "Inputs, images and environments"
	topicJobFiles        Topic = "Job files and parameters"
	topicNodes           Topic = "Nodes, pools and GPUs"
	topicRecords         Topic = "Records and rows"
	topicResults         Topic = "Results and metrics"
	topicRunning         Topic = "Running and inspecting jobs"
	topicWritten         Topic = "Files that tasks write"
)

// TopicPython has the kinds that only scripts meet, so their Remedy is for Python. The package has a generated copy of these rows.
const TopicPython Topic = "Python"
