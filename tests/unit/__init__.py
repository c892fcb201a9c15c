"""Tests of single modules, without a server process. The folders are named after the packages that they test."""
