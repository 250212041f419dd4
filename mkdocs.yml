# SPDX-License-Identifier: Apache-2.0
#
# The manual as a site: make site, make site-serve.
site_name: Volley
site_dir: .bin/site
hooks: [docs/site/repository_links.py]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, search.highlight, toc.integrate]

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as on code hosts.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

exclude_docs: |
  /site/
  /targets.mk
  /recording/*.sh
  /recording/*.txt

not_in_nav: /repository/examples/

nav:
  - First steps:
      - Overview: index.md
      - Install: install.md
      - Jobs in one line: one-line.md
      - Tutorial: tutorial.md
      - Four short examples: repository/README.md
      - Coming from other tools: migrating.md
      - When something goes wrong: troubleshooting.md
  - Guides:
      - Training:
          - Sweep existing training code: training.md
          - From a sweep to a paper: paper.md
          - Repeat a result: records.md
          - Search adaptively: search.md
          - Train on several nodes: multi-node.md
          - Use torchrun or accelerate: launchers.md
          - Jobs that hang: hangs.md
          - Keep your tracker: trackers.md
          - Use Hugging Face models: hugging-face.md
          - Debug a task: debugging.md
      - Inference:
          - Label images and embed texts: batches.md
          - Ask a language model: language-models.md
          - Run vLLM: vllm.md
      - Other machines:
          - From a laptop to other machines: hosts.md
          - Train on two hosts: two-hosts.md
          - Run a batch script: batch-scripts.md
          - Use Slurm's commands: slurm-commands.md
          - Use Slurm or PBS: slurm.md
          - Rent EC2 Spot instances: ec2.md
          - Run on Kubernetes: kubernetes.md
          - Run a cluster: operations.md
          - Monitor a cluster: monitoring.md
      - Recurring work:
          - Chain jobs: pipelines.md
          - Build a month-end job net: month-end.md
          - Process what has arrived: scheduled-maps.md
          - Repair a failed night: repairs.md
  - Concepts:
      - Jobs:
          - Terms and promises: concepts.md
          - Reuse: reuse.md
          - Projects: projects.md
          - Maps: maps.md
          - Tables that last: tables.md
          - Python functions: python-functions.md
          - Steering: steering.md
          - Checkpoints: checkpoints.md
          - Limits: limits.md
          - The worker's proxy: proxy.md
          - Other ways to take permits: permits.md
          - Kept answers: answers.md
          - Costs and budgets: costs.md
          - Tokens: tokens.md
          - Waiting tasks: waiting.md
      - Results:
          - Results: results.md
          - Outputs: outputs.md
          - The console: console.md
          - Space: space.md
      - Flows and schedules:
          - Flows: flows.md
          - Schedules: schedules.md
          - Calendars: calendars.md
          - Notifications: notifications.md
      - Machines:
          - Pools: pools.md
          - Python environments: environments.md
          - Large data: data.md
          - GPUs: gpus.md
          - Unused and hidden GPUs: gpu-use.md
          - Containers: containers.md
          - Sharing a cluster: sharing.md
          - Who used what: usage.md
          - Security: security.md
          - Unix accounts: accounts.md
  - Reference:
      - Job file: jobfile.md
      - The edition: edition.md
      - Warnings: warnings.md
      - Kinds of warnings: warning-kinds.md
      - Commands: commands.md
      - Python package: python.md
      - Metric files: metric-files.md
      - S3: s3.md
      - SSH pools: ssh-pools.md
      - EC2 pools: ec2-pools.md
      - Your AWS account: ec2-account.md
      - An AWS account with rules: ec2-rules.md
      - AWS Batch: aws-batch.md
      - Storage: storage.md
      - Performance: performance.md
      - Testing: testing.md
      - Code that deletes: deleting.md
      - Changelog: repository/CHANGELOG.md
      - Vulnerabilities: repository/SECURITY.md
