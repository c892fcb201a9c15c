apiVersion: v2
name: projects
description: Gives a list of projects access to a trial account. See docs/gardener/trials.md.
version: 1.0.0
