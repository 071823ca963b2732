-- Queries of reports over the tables of TPC-H, in shapes that its own 22 do not have.

-- sums over a union
select f, sum(q), count(*) from (select l_returnflag f, l_quantity q from lineitem union all select l_linestatus, l_tax from
  lineitem union all select o_orderstatus, o_totalprice from orders) t group by f;

-- a union in a join
select p_brand, sum(q) from (select l_partkey k, l_quantity q from lineitem union all select ps_partkey, ps_availqty from
  partsupp) t join part on k=p_partkey where p_size<5 group by 1;

-- first rows of a union
select * from (select l_orderkey k, l_extendedprice p, l_comment c from lineitem union all select o_orderkey, o_totalprice,
  o_comment from orders) t order by p desc, k, c limit 10;

-- any rows of a union
select count(*) from (select * from (select l_orderkey k, l_comment c from lineitem union all select o_orderkey, o_comment from
  orders) t limit 10) u;

-- rows of a union
select count(*), max(k) from (select l_orderkey k from lineitem union all select o_orderkey from orders) t;

-- a join by either key
select count(*) from orders join customer on o_custkey=c_custkey or o_orderkey=c_custkey where c_nationkey=3 and c_acctbal>9000;

-- EXISTS under OR
select count(*) from customer where exists(select 1 from orders where o_custkey=c_custkey and o_totalprice>400000) or c_acctbal<0;

-- not in
select count(*) from orders where o_orderkey not in (select l_orderkey from lineitem where l_quantity>45);

-- pairs in a subquery
select count(*) from lineitem where (l_partkey,l_suppkey) in (select ps_partkey,ps_suppkey from partsupp where ps_availqty<100);

-- three scalar subqueries
select c_custkey, (select count(*) from orders where o_custkey=c_custkey) n, (select max(o_orderdate) from orders where
  o_custkey=c_custkey) m, (select sum(o_totalprice) from orders where o_custkey=c_custkey) s from customer order by n desc,1 limit
  10;

-- best two of each
select count(*), sum(p) from customer c, lateral (select o_totalprice p from orders where o_custkey=c.c_custkey order by
  o_totalprice desc limit 2) x where c_nationkey=1;

-- retention
with f as (select o_custkey c, min(date_trunc('month',o_orderdate)) m from orders group by 1) select m,
  date_diff('month',m,o_orderdate) a, count(distinct o_custkey) from orders join f on c=o_custkey group by 1,2;

-- funnel
select count(distinct a.o_custkey) from orders a join orders b on a.o_custkey=b.o_custkey and b.o_orderdate>a.o_orderdate and
  b.o_orderdate<a.o_orderdate+30 where a.o_orderpriority='1-URGENT' and b.o_orderpriority='5-LOW';

-- pairs within orders
select a.l_shipmode, b.l_shipmode, count(*) from lineitem a join lineitem b on a.l_orderkey=b.l_orderkey and
  a.l_linenumber<b.l_linenumber group by 1,2;

-- distinct rows
select count(*) from (select distinct l_suppkey, l_shipmode, l_returnflag from lineitem) t;

-- distinct on
select sum(o_totalprice) from (select distinct on (o_custkey) o_custkey, o_totalprice from orders order by o_custkey, o_orderdate
  desc, o_orderkey) t;

-- duplicate texts
select count(*) from (select l_comment from lineitem group by 1 having count(*)>1) t;

-- except
select count(*) from (select l_partkey from lineitem where l_shipdate<'1992-06-01' except select l_partkey from lineitem where
  l_shipdate>'1998-06-01') t;

-- full join
select count(*), count(a.k), count(b.k) from (select l_partkey k, sum(l_quantity) q from lineitem where l_shipmode='AIR' group by
  1) a full join (select l_partkey k, sum(l_quantity) q from lineitem where l_shipmode='RAIL' group by 1) b on a.k=b.k;

-- unused outer joins
select sum(l_quantity) from lineitem left join (select o_orderkey, max(o_totalprice) t from orders group by 1) o on
  o_orderkey=l_orderkey left join (select distinct p_partkey from part) p on p_partkey=l_partkey;

-- first rows of a join
select l_orderkey, l_linenumber, l_comment, o_comment, p_name from lineitem join orders on o_orderkey=l_orderkey join part on
  p_partkey=l_partkey order by l_extendedprice desc,1,2 limit 10;

-- first rows of an outer join
select o_orderkey, c_name, c_address from orders left join customer on c_custkey=o_custkey order by o_orderdate desc, 1 limit 20;

-- any rows of a join
select count(*) from (select * from lineitem join orders on o_orderkey=l_orderkey limit 100) t;

-- deep offset
select l_orderkey, l_comment from lineitem order by l_extendedprice, l_orderkey, l_linenumber limit 10 offset 500000;

-- groups by many columns of a dimension
select c_custkey,c_name,c_address,c_phone,c_comment, sum(o_totalprice) s from customer join orders on c_custkey=o_custkey group by
  all order by s desc limit 10;

-- calendar
select d, count(o_orderkey) from (select cast(x as date) d from generate_series(timestamp '1995-01-01', timestamp '1995-12-31',
  interval 1 day) g(x)) c left join orders on o_orderdate=d group by 1;

-- open at dates
select d, count(*) from (select distinct date_trunc('month',o_orderdate) d from orders where o_orderdate<'1993-01-01') m join
  lineitem on l_shipdate<=d and l_receiptdate>d group by 1;

-- buckets
select b, count(*) from lineitem join (values (0,10000,'a'),(10000,30000,'b'),(30000,60000,'c'),(60000,200000,'d')) v(lo,hi,b) on
  l_extendedprice>=lo and l_extendedprice<hi group by 1;

-- a join by LIKE
select n, count(*) from part join (values ('green'),('red'),('blue'),('ivory'),('snow')) v(n) on p_name like '%'||n||'%' group by
  1;

-- a join by casts
select count(*) from orders join customer on cast(o_custkey as varchar)=cast(c_custkey as varchar);

-- filters by functions
select count(*) from lineitem where coalesce(l_shipmode,'x')='AIR' and year(l_shipdate)=1995 and upper(l_shipinstruct)='NONE';

-- several LIKEs
select count(*) from orders where o_comment like '%special%' or o_comment like '%pending%' or o_comment like '%unusual%' or
  o_comment like '%express%' or o_comment like '%bold%';

-- regexp
select count(*) from lineitem where regexp_matches(l_comment,'(quick|slow)ly.*ideas');

-- pivot
select l_suppkey, sum(case when l_shipmode='AIR' then l_quantity else 0 end) a, sum(case when l_shipmode='RAIL' then l_quantity
  else 0 end), sum(case when l_shipmode='SHIP' then l_quantity else 0 end), sum(case when l_shipmode='MAIL' then l_quantity else 0
  end), count(case when l_returnflag='R' then 1 end) from lineitem group by 1;

-- three distincts
select l_shipmode, count(distinct l_orderkey), count(distinct l_partkey), count(distinct l_suppkey) from lineitem group by 1;

-- distinct cases
select count(distinct case when l_returnflag='R' then l_partkey end), count(distinct case when l_returnflag='A' then l_partkey
  end) from lineitem;

-- text of the greatest
select l_suppkey, arg_max(l_comment, l_extendedprice*10000000+l_orderkey) from lineitem group by 1;

-- equal to the greatest
select count(*) from lineitem l where l_extendedprice=(select max(l_extendedprice) from lineitem where l_suppkey=l.l_suppkey);

-- one CTE twice
with t as (select * from lineitem where l_quantity>5) select (select count(*) from t where l_shipmode='AIR'), (select sum(l_tax)
  from t where l_shipdate<'1993-01-01');

-- uncorrelated EXISTS
select exists(select 1 from lineitem where l_quantity>10), exists(select 1 from lineitem join orders on l_orderkey=o_orderkey);

-- window filter
select * from (select o_custkey, o_orderkey, sum(o_totalprice) over (partition by o_custkey order by o_orderkey) s from orders) t
  where o_custkey=77;

-- islands
select count(*) from (select o_custkey, g, count(*) from (select o_custkey, row_number() over (partition by o_custkey order by
  o_orderkey)-row_number() over (partition by o_custkey,o_orderstatus order by o_orderkey) g from orders) t group by 1,2) u;

-- row numbers
select max(n) from (select row_number() over () n, l_orderkey from lineitem) t;

-- first rows with a total
select l_orderkey, l_linenumber, count(*) over () from lineitem where l_quantity<20 order by l_extendedprice desc,1,2 limit 10;

-- float groups
select round(l_extendedprice::double/1000) b, count(*) from lineitem group by 1;

-- groups by a concatenation
select l_returnflag||'-'||l_shipmode k, count(*) from lineitem group by 1;

-- months as texts
select strftime(l_shipdate,'%Y-%m') k, sum(l_extendedprice) from lineitem group by 1;

-- words
select w, count(*) n from (select unnest(string_split(o_comment,' ')) w from orders) t group by 1 order by n desc,1 limit 10;

-- recursive
with recursive r(k,d) as (select c_custkey,0 from customer where c_custkey<10 union all select c_custkey,d+1 from customer join r
  on c_custkey//10=k and c_custkey>=10) select count(*), max(d) from r;

-- many keys
select count(*) from lineitem where l_partkey in (select x*7 from range(3000) t(x));

-- greater than all
select count(*) from orders where o_totalprice > all (select l_extendedprice*3 from lineitem where l_shipmode='AIR');

-- outliers
select count(*) from lineitem, (select avg(l_extendedprice) a, stddev(l_extendedprice) s from lineitem) x where
  l_extendedprice>a+2*s;

-- a chain of outer joins
select n_name, count(l_orderkey), sum(l_quantity) from nation left join customer on c_nationkey=n_nationkey left join orders on
  o_custkey=c_custkey left join lineitem on l_orderkey=o_orderkey group by 1;

-- few rows of outer joins
select c_name, count(l_orderkey) from customer left join orders on o_custkey=c_custkey left join lineitem on l_orderkey=o_orderkey
  where c_custkey<100 group by 1;

-- few rows of a grouping
select c_name, s from customer join (select o_custkey, sum(o_totalprice) s, count(distinct o_clerk) k from orders group by 1) o on
  o_custkey=c_custkey where c_phone like '11-11%' and k>0;

-- profile of a table
select count(distinct o_orderstatus), count(distinct o_clerk), count(distinct o_orderdate), min(o_comment), max(o_comment),
  avg(length(o_comment)), count(distinct o_custkey) from orders;

-- equal or both NULL
select count(*) from orders join customer on o_custkey=c_custkey or (o_custkey is null and c_custkey is null);

-- ranges of texts
select count(*) from customer join (select s_phone lo, s_phone||'z' hi from supplier) s on c_phone between lo and hi;

-- another one of the group
select count(*) from customer a where exists (select 1 from customer b where b.c_nationkey=a.c_nationkey and b.c_phone<>a.c_phone);

-- sums over many pairs
select c_nationkey, count(*), sum(s_acctbal) from customer join supplier on c_nationkey=s_nationkey group by 1;
