-- The relations of PostGIS that drivers read. A table of the same name hides each of them.

CREATE VIEW _shape_columns AS
SELECT s.name AS schema_name, r.name AS table_name, c.name AS column_name, c.type,
  2 + (greatest(c.modifier, 0) >> 1 & 1) AS dimensions, greatest(c.modifier, 0) >> 8 AS srid,
  (ARRAY['Geometry', 'Point', 'LineString', 'Polygon', 'MultiPoint', 'MultiLineString', 'MultiPolygon',
    'GeometryCollection'])[1 + (greatest(c.modifier, 0) >> 2 & 63)] AS kind
FROM _columns c JOIN _relations r ON r.oid = c.relation JOIN _schemas s ON s.oid = r.namespace
WHERE r.kind IN ('r', 'v');

CREATE VIEW geometry_columns AS
SELECT current_database()::varchar AS f_table_catalog, schema_name AS f_table_schema, table_name AS f_table_name,
  column_name AS f_geometry_column, dimensions AS coord_dimension, srid, upper(kind)::varchar AS type
FROM _shape_columns WHERE type = 'geometry'::regtype;

CREATE VIEW geography_columns AS
SELECT current_database() AS f_table_catalog, schema_name AS f_table_schema, table_name AS f_table_name,
  column_name AS f_geography_column, dimensions AS coord_dimension, srid,
  kind || CASE dimensions WHEN 3 THEN 'Z' ELSE '' END AS type
FROM _shape_columns WHERE type = 'geography'::regtype;

CREATE VIEW spatial_ref_sys AS
SELECT column1 AS srid, 'EPSG'::varchar AS auth_name, column1 AS auth_srid,
  format(column2, 'GEOGCS["WGS 84",DATUM["WGS_1984",SPHEROID["WGS 84",6378137,298.257223563,AUTHORITY["EPSG","7030"]],'
    || 'AUTHORITY["EPSG","6326"]],PRIMEM["Greenwich",0,AUTHORITY["EPSG","8901"]],'
    || 'UNIT["degree",0.0174532925199433,AUTHORITY["EPSG","9122"]],AUTHORITY["EPSG","4326"]]')::varchar AS srtext,
  column3::varchar AS proj4text
FROM (VALUES
  (4326, '%s', '+proj=longlat +datum=WGS84 +no_defs '),
  (3857, 'PROJCS["WGS 84 / Pseudo-Mercator",%s,PROJECTION["Mercator_1SP"],PARAMETER["central_meridian",0],'
    || 'PARAMETER["scale_factor",1],PARAMETER["false_easting",0],PARAMETER["false_northing",0],'
    || 'UNIT["metre",1,AUTHORITY["EPSG","9001"]],AXIS["X",EAST],AXIS["Y",NORTH],AUTHORITY["EPSG","3857"]]',
    '+proj=merc +a=6378137 +b=6378137 +lat_ts=0.0 +lon_0=0.0 +x_0=0.0 +y_0=0 +k=1.0 +units=m +nadgrids=@null +no_defs')
) AS systems;
