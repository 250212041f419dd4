// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TraitsOf returns the traits of a pool in Slurm or PBS. It lists seldom, since one controller serves all users of a site.
func TraitsOf(settings *volleyv1.Provider) provider.Traits {
	_, o, _ := newBatchSystem(settings) // New reports the error
	return provider.Traits{
		LeastListInterval: 5 * time.Second, MostListInterval: time.Minute,
		HasFixedCPUs: o.wholeNodes || o.cpus > 0, HasFixedGPUs: o.wholeNodes || o.gpus > 0,
		QueuesAll: settings.GetSlurm().GetForBatchScripts(),
	}
}
