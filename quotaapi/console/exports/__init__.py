"""The files that users download: any table (`csv_export`), and the bill (`bill_export`, `focus`)."""
