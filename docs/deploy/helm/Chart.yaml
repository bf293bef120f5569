apiVersion: v2
name: trio-sentinel
description: Highly available Valkey or Redis, with sentinels and a Service that follows the master
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [valkey, redis, sentinel, high-availability]
