// SPDX-License-Identifier: Apache-2.0

package sandbox

// cdiRemedy is how the operator of a node describes its GPUs.
const cdiRemedy = "run `sudo nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml` on the node"
