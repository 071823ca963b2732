SELECT * FROM events ORDER BY id;
SELECT pipeline_name, source_partition_id, cursor_offset FROM information_schema.pipelines_cursors ORDER BY 1, 2;
SELECT pipeline_name, file_name, file_state FROM information_schema.pipelines_files ORDER BY 1, 2;
SELECT pipeline_name, batches, rows_loaded, tombstones FROM information_schema.pipelines ORDER BY 1;
