apiVersion: v2
name: cairn
description: A durable, disk-backed cluster database that speaks the Redis protocol
type: application
version: 1.3.0
home: https://github.com/cairndb/cairn
